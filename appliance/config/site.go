// Package config defines a site's configuration and its file formats.
//
// The configuration (Site) is replicated state: the Raft log stores it in canonical YAML. Users read and
// write it as one site file. Each host has a small host file (Local) with what it needs to reach the
// cluster, and keeps the last applied configuration on disk (Saved). Live publishes the configuration
// inside a daemon.
//
// A file is decoded strictly. A field that is not known, has the wrong type or is
// out of range is an error with its line and column; a daemon does not start on
// a file that it only half understands. Anchors, aliases and tags are not read.
// A file has at most 256 KiB, with lines of at most 4096 bytes; larger ones are
// refused before they are parsed.
package config

import (
	"fmt"
	"time"

	"bumpless/watchdog/health"

	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// Version of the site file's format.
const Version = 1

// Site is the whole file. Every field says its effect, its unit, its default
// and why that default.
type Site struct {
	// Revision of the cluster's configuration that the file is based on. `bumpless config show` prints
	// it, and `config apply` refuses to change a newer one. Default 0: the file replaces any revision.
	Revision int `yaml:"revision"`
	// Version of the format, 1. Required, so that a file is never read by the
	// rules of another release.
	Version int `yaml:"version"`
	// Site is the substation's name, shown everywhere. Required.
	Site string `yaml:"site"`
	// StateDir holds what must survive a reboot: the replicated log.
	// Default /var/lib/bumpless. All paths in the file are absolute and have at
	// most 255 bytes.
	StateDir string `yaml:"state_dir"`
	// RunDir holds what must not survive one: sockets, marks of moves. It must
	// be on a tmpfs. Default /run/bumpless. At most 40 bytes long: sockets lie
	// below it, and a socket's path has 108.
	RunDir string `yaml:"run_dir"`
	// PKIDir holds ca.crt, NAME.crt and NAME.key of this host (see `bumpless
	// pki`). Default /etc/bumpless/pki.
	PKIDir string `yaml:"pki_dir"`
	// Syslog server that appliances send their log to, ADDRESS:PORT, by TLS (RFC 5425);
	// its certificate is of the site's authority. Default none. Hosts that were installed
	// by hand leave it to their system.
	Syslog string `yaml:"syslog"`

	// VLANs of the station bus by the networks' names, 1 to 4094: appliances make the bridge
	// of such a network, see Host.Networks. Default none. Hosts that were installed by hand
	// have their bridges already.
	VLANs map[string]int `yaml:"vlans"`
	// PTP of the appliances' own clocks.
	PTP PTP `yaml:"ptp"`

	Timing     Timing     `yaml:"timing"`
	QEMU       QEMU       `yaml:"qemu"`
	Move       Move       `yaml:"move"`
	Links      Links      `yaml:"links"`
	Automation Automation `yaml:"automation"`
	Health     Health     `yaml:"health"`
	Hosts      []Host     `yaml:"hosts"`
	Guests     []Guest    `yaml:"guests"`
	// Users who log in at serial consoles. Default none: whoever sits at a port has its
	// role, see Console.
	Users []User `yaml:"users"`
	// Drills that the site runs by itself; default none.
	Drills []Drill `yaml:"drills"`
	// DrillApprovalS: a drill that a person orders waits so long for the approval of another
	// person, 0 to 86400. Default 0: it needs none. Those of Drills have that of who wrote the file.
	DrillApprovalS int `yaml:"drill_approval_s"`
}

// Timing are the times that "never two running copies" rests on. They may change
// while the site runs. The waiting period before a silent host's guests are
// started elsewhere is
//
//	lease + leader lease + watchdog timeout + reset time + drift
//
// It is computed, checked and printed at start-up.
type Timing struct {
	// LeaseMs: how long a host may run guests after it asked. Shorter: quicker
	// takeover; longer: a longer loss of the leader is ridden out. At least four
	// times PetIntervalMs, and four times ElectionMs: no lease is granted while a
	// leader is elected, and a host whose lease runs out kills its guests.
	// Default 3000.
	LeaseMs int `yaml:"lease_ms"`
	// LeaderLeaseMs: reserve for a leader that does not know yet that it lost
	// its quorum. Default 1000.
	LeaderLeaseMs int `yaml:"leader_lease_ms"`
	// ClockDriftPPM: how far two hosts' clocks run apart at most, in parts per
	// million. Default 500, five times a bad quartz.
	ClockDriftPPM int `yaml:"clock_drift_ppm"`
	// WatchdogTimeoutMs from the last pet to the reset. Default 4000: hardware
	// watchdogs count whole seconds (with kind device it must be a multiple of
	// 1000), and two late pets must not reset a host.
	WatchdogTimeoutMs int `yaml:"watchdog_timeout_ms"`
	// ResetTimeMs from the watchdog's expiry until the CPUs have stopped.
	// Default 2000; measure it on your hardware.
	ResetTimeMs int `yaml:"reset_time_ms"`
	// PetIntervalMs is the longest time between two pets. Default 500.
	PetIntervalMs int `yaml:"pet_interval_ms"`
	// ElectionMs without word from the leader before another is elected.
	// At most a quarter of LeaseMs. Whatever hosts wait for from each other follows it:
	// raise it where they are slow. Default 500.
	ElectionMs int `yaml:"election_ms"`
}

// QEMU that runs the guests.
type QEMU struct {
	// Binary; a path, or a name that is looked up in PATH. Version 10 at least. Default
	// qemu-system-x86_64.
	Binary string `yaml:"binary"`
	// Accel is kvm (default) or tcg, emulation, for trials without hardware.
	Accel string `yaml:"accel"`
}

// Move says how guests move.
type Move struct {
	// Policy by name; default bumpless. See `bumpless help policies`.
	Policy string `yaml:"policy"`
	// MarginMs of every budget is kept for a roll-back's resume: 1 to 10000,
	// less than each guest's budget. Default 30:
	// the longest resume that was seen took 18 ms.
	MarginMs int `yaml:"margin_ms"`
	// ResumeLatencyMs of every budget is kept for the time from a guest's resume at its
	// destination to its first frame, 0 to 600000. Each move measures it, and five of them take
	// its place, for that guest and that host. Default 0: not known. Under emulation 100.
	ResumeLatencyMs int `yaml:"resume_latency_ms"`
	// Connections between the gateways, over both LANs in turn: 1 to 16.
	// Default 2, one for each LAN.
	Connections int `yaml:"connections"`
	// TimeoutS of a whole move. Default 600.
	TimeoutS int `yaml:"timeout_s"`
	// DeltaCachePercent of a guest's memory is what each gateway of its move may
	// keep, so that a page which is sent again goes as what has changed of it:
	// 0 to 100. Admission counts it on both hosts. Less costs bytes on the link,
	// nothing else. Default 50: a busy guest has content in half of its memory.
	DeltaCachePercent int `yaml:"delta_cache_percent"`
	// BeforeStop is a program that is run on the source right before a guest
	// is stopped, with the guest, the source and the destination as arguments.
	// A status other than 0 refuses the stop: the guest is not touched. It is
	// the place for a check that only the site knows (is somebody at work in the
	// bay?). Partners are looked at by themselves, see Stream. It has BeforeStopMs. Default none.
	BeforeStop string `yaml:"before_stop"`
	// BeforeStopMs bounds BeforeStop. Default 2000.
	BeforeStopMs int `yaml:"before_stop_ms"`
}

// Links are the LANs between the hosts, which moves share with a service.
type Links struct {
	LanA Link `yaml:"lan_a"`
	LanB Link `yaml:"lan_b"`
}

// Link is one LAN. A move uses its capacity less the reserve, or less what the
// service was measured to send over the host's interface if that is more, from
// the first byte to the last.
type Link struct {
	// CapacityMbitPerS of the slowest port or trunk between two servers. Default
	// 0: what the source's interface says; if it says nothing, or the true figure
	// is smaller, the reserve is not kept.
	CapacityMbitPerS int `yaml:"capacity_mbit_per_s"`
	// ReserveMbitPerS is never used by moves, whatever the service sends just
	// now. Less than CapacityMbitPerS. Default 10: two SV streams of 80 samples a
	// cycle, and a hundredth of a gigabit. What others send to the destination is
	// not measured: add it.
	ReserveMbitPerS int `yaml:"reserve_mbit_per_s"`
}

// PTP is how appliances keep their clocks, by IEC/IEEE 61850-9-3.
type PTP struct {
	// Client: the clock follows the grandmaster on the station bus. Default false: nothing
	// sets it.
	Client bool `yaml:"client"`
	// Domain 0 (default) is that of IEC/IEEE 61850-9-3, 254 that of IEEE C37.238.
	Domain int `yaml:"domain"`
}

// InOrder are the LANs, in the order of a host's addresses.
func (l Links) InOrder() []Link { return []Link{l.LanA, l.LanB} }

// Host is one machine.
type Host struct {
	// Name, as in its certificate. Required.
	Name string `yaml:"name"`
	// Role: server runs guests, witness only votes. Required.
	Role string `yaml:"role"`
	// LanA and LanB are the host's addresses in the two LANs; lan_b may be
	// missing. Required: lan_a.
	LanA string `yaml:"lan_a"`
	LanB string `yaml:"lan_b"`
	// BusAddress of the host on the station bus, in a network of its own; default none. The
	// log and leases go there when neither LAN carries them, a guest's memory never does.
	BusAddress string `yaml:"bus_address"`
	// RaftPort and APIPort at all addresses. Defaults 7001 and 7002.
	RaftPort int `yaml:"raft_port"`
	APIPort  int `yaml:"api_port"`
	// Hypervisor that runs guests here: qemu, or xen, whose dom0 this system is. Default qemu.
	Hypervisor string `yaml:"hypervisor"`
	// MemoryForGuestsMiB bounds the sum of the guests' memory. Required for a
	// server: the rest belongs to the host and to moves.
	MemoryForGuestsMiB int `yaml:"memory_for_guests_mib"`
	// GuestCPUs of the guests' vCPUs alone, each once, 0 to 1023; default none: vCPUs run on
	// all. The daemon, a move's gateways and what else QEMU does have the others, so that a
	// move takes nothing from a guest: name them where protection deadlines count, and
	// leave one or two.
	GuestCPUs []int `yaml:"guest_cpus"`
	// BusBridge is the bridge that joins guests to the station bus. Required
	// for a server.
	BusBridge string `yaml:"bus_bridge"`
	// Networks are the bridges that join guests to other networks, by the networks' names: the
	// same names on every server. Default none. The name station stands for BusBridge.
	Networks map[string]string `yaml:"networks"`
	// Devices of this host that guests may have for themselves, by names that are the same on every
	// server: PCI addresses such as 0000:07:00.0. Default none.
	Devices map[string]string `yaml:"devices"`

	Watchdog Watchdog `yaml:"watchdog"`
	Console  Console  `yaml:"console"`
	Fence    Fence    `yaml:"fence"`
	// WakeMAC is the address of the port in LAN A or LAN B that switches the host on when a magic
	// packet comes (Wake-on-LAN): a server without a fence device may then sleep, see
	// Automation.Consolidate. Default none.
	WakeMAC string `yaml:"wake_mac"`
	// HealthFixture is a folder whose files are read in the place of the machine's /sys, /proc
	// and /dev, so that damage can be played. Only for the test bed, whose servers have a
	// power-strip as watchdog. Default none.
	HealthFixture string `yaml:"health_fixture"`
}

// Watchdog of a host.
type Watchdog struct {
	// Kind: device, a Linux watchdog (/dev/watchdog) whose driver stays armed
	// when it is closed, by magic close or nowayout; power-strip, a unix
	// socket of the test bed; none, for a witness. Required for a server:
	// without one nothing stops a host that hangs, and "never two copies"
	// could not be promised.
	Kind string `yaml:"kind"`
	// Path of the device or socket, of at most 107 bytes. Default
	// /dev/watchdog.
	Path string `yaml:"path"`
}

// Console is the serial port, the last way in.
type Console struct {
	// Device, for example /dev/ttyS0; "" for none.
	Device string `yaml:"device"`
	// Baud rate; default 115200.
	Baud int `yaml:"baud"`
	// Role of IEC 62351-8 that whoever sits at the port has. Default OPERATOR:
	// who can touch the port can also pull the plug. Where the site has people, they log in
	// and have their own.
	Role string `yaml:"role"`
	// LogoutS without a key end a person's session. 0: none does. Default 600.
	LogoutS int `yaml:"logout_s"`
}

// Roles of hosts.
const (
	Server  = "server"
	Witness = "witness"
)

// Hypervisors of hosts and guests.
const (
	QEMUHypervisor = "qemu"
	XenHypervisor  = "xen"
)

// Kinds of watchdogs.
const (
	WatchdogDevice     = "device"
	WatchdogPowerStrip = "power-strip"
	WatchdogNone       = "none"
)

// Host by its name.
func (s Site) Host(name string) (Host, bool) {
	for _, h := range s.Hosts {
		if h.Name == name {
			return h, true
		}
	}
	return Host{}, false
}

// Addresses of the host, one for each LAN that it is on.
func (h Host) Addresses() []string {
	if h.LanB == "" {
		return []string{h.LanA}
	}
	return []string{h.LanA, h.LanB}
}

// ControlAddresses are where the host is reached for the log and for leases.
func (h Host) ControlAddresses() []string {
	if h.BusAddress == "" {
		return h.Addresses()
	}
	return append(h.Addresses(), h.BusAddress)
}

// defaults fills the fields that has says were not written. One that was
// written as 0 or "" stays, for the checks to judge.
func (s *Site) defaults(has func(field string) bool) {
	text := func(at string, field *string, standard string) {
		if !has(at) {
			*field = standard
		}
	}
	number := func(at string, field *int, standard int) {
		if !has(at) {
			*field = standard
		}
	}
	text("$.state_dir", &s.StateDir, "/var/lib/bumpless")
	text("$.run_dir", &s.RunDir, "/run/bumpless")
	text("$.pki_dir", &s.PKIDir, "/etc/bumpless/pki")
	number("$.timing.lease_ms", &s.Timing.LeaseMs, 3000)
	number("$.timing.leader_lease_ms", &s.Timing.LeaderLeaseMs, 1000)
	number("$.timing.clock_drift_ppm", &s.Timing.ClockDriftPPM, 500)
	number("$.timing.watchdog_timeout_ms", &s.Timing.WatchdogTimeoutMs, 4000)
	number("$.timing.reset_time_ms", &s.Timing.ResetTimeMs, 2000)
	number("$.timing.pet_interval_ms", &s.Timing.PetIntervalMs, 500)
	number("$.timing.election_ms", &s.Timing.ElectionMs, 500)
	text("$.qemu.binary", &s.QEMU.Binary, "qemu-system-x86_64")
	text("$.qemu.accel", &s.QEMU.Accel, "kvm")
	text("$.move.policy", &s.Move.Policy, "bumpless")
	number("$.move.margin_ms", &s.Move.MarginMs, 30)
	number("$.move.resume_latency_ms", &s.Move.ResumeLatencyMs, 0)
	number("$.move.connections", &s.Move.Connections, 2)
	number("$.move.timeout_s", &s.Move.TimeoutS, 600)
	number("$.move.delta_cache_percent", &s.Move.DeltaCachePercent, 50)
	number("$.move.before_stop_ms", &s.Move.BeforeStopMs, 2000)
	number("$.links.lan_a.reserve_mbit_per_s", &s.Links.LanA.ReserveMbitPerS, 10)
	number("$.links.lan_b.reserve_mbit_per_s", &s.Links.LanB.ReserveMbitPerS, 10)
	for situation, field := range s.Automation.modes() {
		text("$.automation."+situation, field, standardModes[situation])
	}
	number("$.automation.restore_after_s", &s.Automation.RestoreAfterS, 600)
	number("$.automation.sustained_load_s", &s.Automation.SustainedLoadS, 300)
	number("$.health.poll_s", &s.Health.PollS, 10)
	number("$.health.healthy_after_s", &s.Health.HealthyAfterS, 120)
	for i := range s.Health.Thresholds {
		t, at := &s.Health.Thresholds[i], fmt.Sprintf("$.health.thresholds[%d]", i)
		number(at+".degraded", &t.Degraded, health.Keep)
		number(at+".failing", &t.Failing, health.Keep)
	}
	for i := range s.Hosts {
		h, at := &s.Hosts[i], fmt.Sprintf("$.hosts[%d]", i)
		text(at+".hypervisor", &h.Hypervisor, QEMUHypervisor)
		number(at+".raft_port", &h.RaftPort, 7001)
		number(at+".api_port", &h.APIPort, 7002)
		text(at+".watchdog.path", &h.Watchdog.Path, "/dev/watchdog")
		number(at+".console.baud", &h.Console.Baud, 115200)
		text(at+".console.role", &h.Console.Role, "OPERATOR")
		number(at+".console.logout_s", &h.Console.LogoutS, 600)
	}
	for i := range s.Drills {
		number(fmt.Sprintf("$.drills[%d].interval_days", i), &s.Drills[i].IntervalDays, 30)
	}
	for i := range s.Guests {
		s.guestDefaults(&s.Guests[i], fmt.Sprintf("$.guests[%d]", i), has)
	}
}

// Agent returns t in the form of package agent.
func (t Timing) Agent() agent.Timing { return agent.DefaultTiming().With(replicated.Timing(t)) }

// Patience with another host that usually answers within that time: twice ElectionMs at
// least, which says how slow a site's hosts may be.
func (t Timing) Patience(usual time.Duration) time.Duration {
	return max(usual, 2*Ms(t.ElectionMs))
}

// Ms makes a duration of a field in milliseconds.
func Ms(n int) time.Duration { return time.Duration(n) * time.Millisecond }
