package testbed

import (
	"fmt"
	"os"
	"strings"
	"time"

	"bumpless/appliance/testbed/protection"
	"bumpless/watchdog/fence/fakebmc"
)

// GuestOptions describes one protection guest of a cluster.
type GuestOptions struct {
	Name      string
	MemoryMiB int
	BudgetMs  int
	Preferred string // preferred host
	Group     string // redundancy group
	Standby   string // see config.Guest.Standby
	Settings  protection.Settings
	DiskMiB   int // size of the local disk (see LocalDisk); 0 means no disk
	// Replicate keeps a replica of the disk on the other server.
	Replicate bool
	// Streams declares the guest's GOOSE stream and a heartbeat in the configuration, so that the hosts supervise them.
	// The guest's redundant partner guests may then move only while this guest is able to trip.
	Streams bool
}

// LocalDisk returns the path of the guest's local disk image. The path is the same on every host.
func LocalDisk(guest string) string { return DiskDir + "/" + guest + ".img" }

// BootLine is the part of a test guest's kernel command line that makes it boot
// quickly under emulation.
const BootLine = "console=ttyS0 quiet mitigations=off panic=1 tsc=reliable no_timer_check random.trust_cpu=on"

// ResumeLatencyMs is move.resume_latency_ms for emulated guests. QEMU must translate a guest's code again when it
// resumes on the destination. That took 45 to 60 ms on one machine with two cores, and 80 to 130 ms (once 201 ms)
// on another.
const ResumeLatencyMs = 100

// siteFile returns the text of the cluster's configuration. As on a real site, it is the same for every host.
func (c *Cluster) siteFile() string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	t := c.options.Timing
	line("# The test bed's substation.")
	line("version: 1")
	line("site: test-bed")
	line("state_dir: %s/state", DiskDir)
	line("run_dir: %s/bumpless", RunDir)
	if c.options.Blank {
		line("pki_dir: %s/pki", DiskDir) // each host has its own keys
	} else {
		line("pki_dir: %s", c.PKIDir())
	}
	line("disk_dirs: [%s, %s, %s, /dev]", DiskDir, c.options.Dir, os.TempDir())
	line("timing: {lease_ms: %d, leader_lease_ms: %d, watchdog_timeout_ms: %d, reset_time_ms: %d, "+
		"election_ms: %d}",
		ms(t.Lease), ms(t.LeaderLease), ms(t.Watchdog), ms(t.Reset), ms(t.Election))
	line("qemu: {accel: tcg%s}", prefixed(", binary: ", c.options.QEMU))
	line("move: {policy: %s, margin_ms: %d, resume_latency_ms: %d}",
		c.options.Policy, c.options.MarginMs, c.options.ResumeLatencyMs)
	if mbit := c.options.LinkBitsPerS / 1e6; mbit > 0 {
		line("links: {lan_a: {capacity_mbit_per_s: %d}, lan_b: {capacity_mbit_per_s: %d}}", mbit, mbit)
	}
	// Disable the disk_write rule, because disk latency depends on what else runs on this machine.
	line("health: {thresholds: [{rule: disk_write, degraded: 0}]}")
	line("automation: {restore: off}") // guests move back only when a test requests it
	line("hosts:")
	for i, name := range c.options.Hosts {
		line("  - name: %s", name)
		line("    lan_a: %s", Address(i+1, LANA))
		line("    lan_b: %s", Address(i+1, LANB))
		line("    management: {address: %s}", Address(i+1, Management))
		line("    health_fixture: %s", c.hardwareDir(name))
		if c.options.BusAddresses {
			line("    bus_address: %s", Address(i+1, Bus))
		}
		if isWitness(name) {
			line("    role: witness")
			line("    bus_bridge: %s", BusBridge) // the witness measures the servers' streams
			continue
		}
		line("    role: server")
		line("    memory_for_guests_mib: 2048")
		line("    bus_bridge: %s", BusBridge)
		if len(c.options.GuestCPUs) > 0 {
			line("    guest_cpus: %s", strings.ReplaceAll(fmt.Sprint(c.options.GuestCPUs), " ", ", "))
		}
		line("    watchdog: {kind: power-strip, path: %s}", c.Bed.StripSocket(name))
		line("    console: {device: %s}", c.consoles[name].device)
		if c.options.WakeOnLAN {
			line("    wake_mac: %s", PortMAC(i+1, LANA))
		}
		if c.options.Fences {
			line("    fence: {kind: ipmi, address: %s, user: %s, password_file: %s}",
				BMCAddress(i+1), fakebmc.User, c.bmcPassword())
		}
	}
	if len(c.options.Guests) > 0 {
		line("guests:")
	}
	for i, g := range c.options.Guests {
		line("  - name: %s", g.Name)
		line("    memory_mib: %d", g.MemoryMiB)
		line("    kernel: %s", c.options.Kernel)
		line("    initrd: %s", c.options.Initrd)
		line("    cmdline: %q", BootLine+" "+g.Settings.CommandLine())
		line("    mac: 52:54:00:00:01:%02x", i+1)
		line("    budget_ms: %d", g.BudgetMs)
		if g.Standby != "" {
			line("    standby: %q", g.Standby)
		}
		if g.Preferred != "" {
			line("    preferred_host: %s", g.Preferred)
		}
		if g.DiskMiB > 0 {
			line("    disks: [{path: %s, kind: local, size_mib: %d, replicate: %v}]",
				LocalDisk(g.Name), g.DiskMiB, g.Replicate)
		}
		if g.Group != "" {
			line("    redundancy_group: %s", g.Group)
		}
		if g.Streams {
			line("    heartbeat_ms: %d", ms(g.Settings.GoosePeriod))
			line("    streams: [{goose: %s, address: %q, max_time_ms: %d}]",
				g.Settings.GocbRef, g.Settings.GooseDst.String(), ms(g.Settings.GoosePeriod))
		}
	}
	return b.String()
}

// prefixed returns prefix+text, or "" if text is empty.
func prefixed(prefix, text string) string {
	if text == "" {
		return ""
	}
	return prefix + text
}

func ms(d time.Duration) int64 { return d.Milliseconds() }

// Timing is the timing section of a cluster's configuration. See config.Timing.
type Timing struct {
	Lease, LeaderLease, Watchdog, Reset, Election time.Duration
}

// DefaultTiming returns timeouts that keep tests short but tolerate a busy machine, where processes sometimes stall for
// 170 ms. Up to a third of a lease has passed when it is renewed. The rest must be long enough for the hosts to notice
// an isolated leader and elect a new one. With a 3 s lease and a 1.5 s election timeout, a stall of 0.6 s once killed
// and restarted a guest.
func DefaultTiming() Timing {
	return Timing{Lease: 5 * time.Second, LeaderLease: time.Second, Watchdog: 4 * time.Second, Reset: time.Second,
		Election: time.Second}
}

// ShippedTiming returns the product's default timeouts (see package config), so that tests cover them too.
func ShippedTiming() Timing {
	return Timing{Lease: 3 * time.Second, LeaderLease: time.Second, Watchdog: 4 * time.Second, Reset: 2 * time.Second,
		Election: 500 * time.Millisecond}
}

// FakeGuest returns the options of guest number n (starting at 1) for a cluster with the fake QEMU.
func FakeGuest(n int, preferred string) GuestOptions {
	s := protection.Defaults()
	s.GocbRef, s.GooseAPPID = FakeRef(n), uint16(0x1000+n)
	s.GoosePeriod = 50 * time.Millisecond // many sites share a machine, and each frame costs CPU time
	return GuestOptions{
		Name:      fmt.Sprintf("prot%d", n),
		MemoryMiB: 160,
		BudgetMs:  1200,
		Preferred: preferred,
		Settings:  s,
	}
}

// FakeRef returns the GOOSE control block reference of guest number n.
func FakeRef(n int) string { return fmt.Sprintf("PROT%dLD0/LLN0$GO$gcbTrip", n) }
