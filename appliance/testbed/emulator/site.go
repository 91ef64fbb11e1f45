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

// Prompt is the console prompt of a host that is not set up yet.
const Prompt = "setup> "

// Indexes into Site.LANs. They are also the positions of a machine's network ports.
const (
	LANA = iota
	LANB
	StationBus
)

// Site is two emulated servers and a witness. All boot the same image and are set up through their serial ports.
type Site struct {
	Dir, Image string
	Binary     string // path of bumpless, used to create the certificates
	Cache      string // directory with the guest's kernel and initrd
	Vhost      bool   // whether the guest's network port uses vhost
	LANs       []*LAN // LAN A, LAN B and the station bus
	Direct     string // see Options
	// Accel is the QEMU accelerator for the guests, "kvm" or "tcg".
	Accel string
	Logf  func(format string, args ...any)

	Machines map[string]*Machine
	mu       sync.Mutex // guards Machines and the certificate folder
}

// Hosts lists the names of the site's hosts. The last one is the witness.
var Hosts = []string{"host-a", "host-b", "witness"}

// siteFile returns the site's configuration. All timeouts are long, because three machines are emulated at once.
func (s *Site) siteFile() string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line("version: 1")
	line("site: boot-demo")
	line("timing: {lease_ms: 60000, leader_lease_ms: 1000, watchdog_timeout_ms: 60000, reset_time_ms: 2000, " +
		"pet_interval_ms: 2000, election_ms: 15000}")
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
	// Fold the value, because the console accepts at most 512 characters per line.
	line("    cmdline: >-")
	for _, word := range strings.Fields(testbed.BootLine + " " + settings.CommandLine()) {
		line("      %s", word)
	}
	line(`    ports: [{mac: "52:54:00:00:01:01", vhost: %t}]`, s.Vhost)
	line("    budget_ms: 15000")
	line("    preferred_host: host-a")
	return b.String()
}

// guestDisk creates a disk image with the guest's kernel and initrd, like a drive that an operator plugs in.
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

// Bus returns the station bus.
func (s *Site) Bus() *LAN { return s.LANs[StationBus] }

// Start powers the machines on and sets up the new ones through their serial ports.
// Set again to reuse the certificates and the guest disk of an earlier run, even an interrupted one.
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

// machineTimeout is the timeout for each step of a machine. It is long because three emulated machines share the CPUs.
const machineTimeout = 30 * time.Minute

// each calls do for all hosts concurrently and joins the errors.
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
	output, err := m.Expect("> ", machineTimeout)
	if err != nil {
		return err
	}
	s.Logf("%s is ready, %.0f s after power-on", name, time.Since(began).Seconds())
	if !strings.HasSuffix(output+"> ", Prompt) {
		return nil // already set up
	}
	if err := s.setUp(m, i+1); err != nil {
		return fmt.Errorf("set up %s: %w", name, err)
	}
	s.Logf("%s is set up", name)
	return nil
}

// start powers on machine number i, counting from 0.
func (s *Site) start(i int) (*Machine, error) {
	o := Options{
		Name:          Hosts[i],
		Dir:           filepath.Join(s.Dir, Hosts[i]),
		Image:         s.Image,
		DiskSize:      2 << 30,
		MemoryMiB:     896,
		Drive:         s.guests(),
		LANs:          s.LANs,
		MAC:           fmt.Sprintf("52:54:00:77:%02x:00", i+1),
		KernelOptions: "setcpuid=constant_tsc",
		Direct:        s.Direct,
	}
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

// port finds the name of the port with the given MAC address in the output of the `ports` command.
func port(list string, mac string) (string, error) {
	for line := range strings.Lines(list) {
		if words := strings.Fields(line); len(words) > 1 && words[1] == mac {
			return words[0], nil
		}
	}
	return "", fmt.Errorf("no port has the address %s: %s", mac, list)
}

// setUp configures a new machine by typing at its console, as an operator would.
func (s *Site) setUp(m *Machine, number int) error {
	const wait = machineTimeout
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
		if output, err := m.Command(Prompt, line, wait); err != nil || strings.Contains(output, "not done") {
			return errors.Join(err, fmt.Errorf("%s: %s", line, output))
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
		if output, err := m.Paste(Prompt, text[0], string(pem), wait); err != nil ||
			strings.Contains(output, "not done") {
			return errors.Join(err, fmt.Errorf("%s: %s", text[0], output))
		}
	}
	if output, err := m.Paste(Prompt, "site", s.siteFile(), wait); err != nil || strings.Contains(output, "not done") {
		return errors.Join(err, fmt.Errorf("site: %s", output))
	}
	if err := m.Type("start"); err != nil {
		return err
	}
	_, err = m.Expect(m.Name+"> ", wait)
	return err
}

// Bumpless returns a bumpless command that runs on an engineer's computer in LAN A.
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
	command := []string{binary, "--site", file,
		"--cert", filepath.Join(dir, "alice.crt"), "--ca", filepath.Join(dir, "ca.crt")}
	return s.Operator(append(command, args...)...), nil
}

// Stop switches the machines off.
func (s *Site) Stop() {
	for _, m := range s.Machines {
		m.Kill()
	}
	for _, l := range s.LANs {
		_ = l.Close() // closing twice is harmless
	}
}
