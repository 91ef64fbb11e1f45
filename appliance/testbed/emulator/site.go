package emulator

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/protection"
)

// Prompt of the console of a host that is being set up.
const Prompt = "setup> "

// LANs of a site's machines, in the order of their ports.
const (
	LANA = iota
	LANB
	StationBus
)

// Site is two servers and a witness, each a machine that was made of one image and
// set up at its serial port.
type Site struct {
	Dir, Image string
	Binary     string // bumpless, for the site's certificates
	Cache      string // with the guest's kernel and initrd
	Vhost      bool   // of the guest's port
	LANs       []*LAN // LAN A, LAN B and the station bus
	Direct     string // see Options
	// Accel of the guests, kvm or tcg.
	Accel string
	Say   func(format string, args ...any)

	Machines map[string]*Machine
	mu       sync.Mutex // of Machines, and of the certificates' folder
}

// Hosts of the site. The last one is the witness.
var Hosts = []string{"host-a", "host-b", "witness"}

// siteFile of the machines. They are emulated, three at once: all times are long.
func (s *Site) siteFile() string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line("version: 1")
	line("site: boot-demo")
	line("timing: {lease_ms: 60000, leader_lease_ms: 1000, watchdog_timeout_ms: 60000, reset_time_ms: 2000, pet_interval_ms: 2000, election_ms: 15000}")
	line("qemu: {accel: %s}", s.Accel)
	line("move: {margin_ms: 500, resume_latency_ms: 2000}")
	line("health: {thresholds: [{rule: disk_write, degraded: 0}]}") // emulated disks are slow
	line("hosts:")
	for i, name := range Hosts {
		line("  - name: %s", name)
		line("    lan_a: 10.77.1.%d", i+1)
		line("    lan_b: 10.77.2.%d", i+1)
		line("    console: {device: /dev/ttyS0, role: ENGINEER}")
		if name == "witness" {
			line("    role: witness")
			continue
		}
		line("    role: server")
		line("    memory_for_guests_mib: 256")
		line("    bus_bridge: br-bus")
		line("    watchdog: {kind: device}")
	}
	line("guests:")
	line("  - name: prot1")
	line("    memory_mib: 96")
	line("    kernel: /guests/vmlinuz")
	line("    initrd: /guests/initrd")
	if s.Accel == "kvm" {
		line("    cpu: host,-xsaves,-xsavec")
	}
	settings := protection.Defaults()
	settings.GoosePeriod, settings.SvRatePerS = 100*time.Millisecond, 2
	settings.Dirty = []protection.Region{{Name: "hot", MiB: 2, PagesPerS: 50, WriteBytes: 64}}
	// A line at the console has 512 characters.
	line("    cmdline: >-")
	for _, word := range strings.Fields(testbed.BootLine + " " + settings.CommandLine()) {
		line("      %s", word)
	}
	line(`    ports: [{mac: "52:54:00:00:01:01", vhost: %t}]`, s.Vhost)
	line("    budget_ms: 15000")
	line("    preferred_host: host-a")
	return b.String()
}

// guestDisk is a disk with the guest's files, as somebody would plug in.
func (s *Site) guestDisk() error {
	files := filepath.Join(s.Dir, "guests")
	if err := os.MkdirAll(files, 0o755); err != nil {
		return err
	}
	for to, from := range map[string]string{"vmlinuz": "guest-vmlinuz", "initrd": "guest-initrd"} {
		if err := s.run("cp", filepath.Join(s.Cache, from), filepath.Join(files, to)); err != nil {
			return err
		}
	}
	_ = os.Remove(s.guests())
	return s.run("/usr/sbin/mke2fs", "-q", "-t", "ext4", "-L", "bumpless-guests", "-d", files, s.guests(), "32M")
}

func (s *Site) guests() string { return filepath.Join(s.Dir, "guests.img") }

func (s *Site) run(name string, args ...string) error {
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", name, err, out)
	}
	return nil
}

func (s *Site) pki(args ...string) error { return s.run(s.Binary, append([]string{"pki"}, args...)...) }

// Bus is the station bus.
func (s *Site) Bus() *LAN { return s.LANs[StationBus] }

// Start switches the machines on, and sets those up at their serial ports that are new.
// again: the site was begun by an earlier run, which may have ended half-way.
func (s *Site) Start(again bool) error {
	s.Machines = map[string]*Machine{}
	for _, name := range []string{"lan-a", "lan-b", "bus"} {
		l, err := NewLAN(s.Dir, name)
		if err != nil {
			return err
		}
		s.LANs = append(s.LANs, l)
	}
	if !again {
		if err := errors.Join(s.pki("init", filepath.Join(s.Dir, "pki"), "boot-demo"), s.guestDisk()); err != nil {
			return err
		}
	}
	return each(s.startOne)
}

// machineWait is for a machine: three are emulated at once, on whatever CPUs are free.
const machineWait = 30 * time.Minute

// each host at the same time.
func each(do func(i int) error) error {
	var all sync.WaitGroup
	errs := make([]error, len(Hosts))
	for i := range Hosts {
		all.Go(func() { errs[i] = do(i) })
	}
	all.Wait()
	return errors.Join(errs...)
}

func (s *Site) startOne(i int) error {
	name, began := Hosts[i], time.Now()
	m, err := s.start(i)
	if err != nil {
		return err
	}
	said, err := m.Expect("> ", machineWait)
	if err != nil {
		return err
	}
	s.Say("%s is ready, %.0f s after power-on", name, time.Since(began).Seconds())
	if !strings.HasSuffix(said+"> ", Prompt) {
		return nil // set up before
	}
	if err := s.setUp(m, i+1); err != nil {
		return fmt.Errorf("set up %s: %w", name, err)
	}
	s.Say("%s is set up", name)
	return nil
}

// start machine number i, from 0.
func (s *Site) start(i int) (*Machine, error) {
	o := Options{Name: Hosts[i], Dir: filepath.Join(s.Dir, Hosts[i]), Image: s.Image, DiskSize: 2 << 30, MemoryMiB: 896, Drive: s.guests(),
		LANs: s.LANs, MAC: fmt.Sprintf("52:54:00:77:%02x:00", i+1), KernelOptions: "setcpuid=constant_tsc", Direct: s.Direct}
	if o.Name == "witness" {
		o.Drive, o.MemoryMiB = "", 512
	}
	m, err := Start(o)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Machines[o.Name] = m
	return m, nil
}

// port of a machine by its place, from `ports`.
func port(list string, mac string) (string, error) {
	for line := range strings.Lines(list) {
		if words := strings.Fields(line); len(words) > 1 && words[1] == mac {
			return words[0], nil
		}
	}
	return "", fmt.Errorf("no port has the address %s: %s", mac, list)
}

// setUp types what a person would.
func (s *Site) setUp(m *Machine, number int) error {
	const wait = machineWait
	list, err := m.Command(Prompt, "ports", wait)
	if err != nil {
		return err
	}
	names := make([]string, 3)
	for i := range names {
		if names[i], err = port(list, m.MAC[:len(m.MAC)-1]+fmt.Sprint(i+1)); err != nil {
			return err
		}
	}
	for _, line := range []string{"name " + m.Name, fmt.Sprintf("lan-a %s 10.77.1.%d/24", names[LANA], number),
		fmt.Sprintf("lan-b %s 10.77.2.%d/24", names[LANB], number), "bus " + names[StationBus] + " br-bus"} {
		if said, err := m.Command(Prompt, line, wait); err != nil || strings.Contains(said, "not done") {
			return errors.Join(err, fmt.Errorf("%s: %s", line, said))
		}
	}
	request, err := m.Command(Prompt, "csr", wait)
	if err != nil {
		return err
	}
	file := filepath.Join(s.Dir, m.Name+".request")
	if err := os.WriteFile(file, []byte(request), 0o644); err != nil {
		return err
	}
	s.mu.Lock()
	err = s.pki("sign", filepath.Join(s.Dir, "pki"), file)
	s.mu.Unlock()
	if err != nil {
		return err
	}
	for _, text := range [][2]string{{"ca", "ca.crt"}, {"certificate", m.Name + ".crt"}} {
		pem, err := os.ReadFile(filepath.Join(s.Dir, "pki", text[1]))
		if err != nil {
			return err
		}
		if said, err := m.Paste(Prompt, text[0], string(pem), wait); err != nil || strings.Contains(said, "not done") {
			return errors.Join(err, fmt.Errorf("%s: %s", text[0], said))
		}
	}
	if said, err := m.Paste(Prompt, "site", s.siteFile(), wait); err != nil || strings.Contains(said, "not done") {
		return errors.Join(err, fmt.Errorf("site: %s", said))
	}
	if err := m.Type("start"); err != nil {
		return err
	}
	_, err = m.Expect(m.Name+"> ", wait)
	return err
}

// Bumpless is a command line of an engineer on LAN A.
func (s *Site) Bumpless(args ...string) (*exec.Cmd, error) {
	dir, file := filepath.Join(s.Dir, "pki"), filepath.Join(s.Dir, "site.yaml")
	if _, err := os.Stat(filepath.Join(dir, "alice.crt")); err != nil {
		if err := s.pki("operator", dir, "alice", "ENGINEER"); err != nil {
			return nil, err
		}
	}
	if err := os.WriteFile(file, []byte(s.siteFile()), 0o644); err != nil {
		return nil, err
	}
	binary, err := filepath.Abs(s.Binary)
	if err != nil {
		return nil, err
	}
	return s.Operator(append([]string{binary, "--site", file, "--cert", filepath.Join(dir, "alice.crt"), "--ca", filepath.Join(dir, "ca.crt")}, args...)...), nil
}

// Stop switches the machines off.
func (s *Site) Stop() {
	for _, m := range s.Machines {
		m.Kill()
	}
	for _, l := range s.LANs {
		_ = l.Close() // twice is harmless
	}
}
