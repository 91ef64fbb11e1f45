// Package site runs a complete site on emulated Xen hosts. Two servers run the daemon in dom0, and a witness runs on
// this machine. LAN A, LAN B and a station bus connect them. Tests observe the guest's frames on the station bus.
package site

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"bumpless/appliance/identity/pki"
	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/emulator"
	"bumpless/appliance/testbed/protection"
	"bumpless/appliance/testbed/xen"
)

// Servers lists the names of the site's servers. The witness is connected to LAN A only.
var Servers = []string{"xen-a", "xen-b"}

const (
	witness        = "witness"
	witnessAddress = "10.77.1.99" // the address that package emulator gives an operator's computer
	// Guest is the name of the site's guest.
	Guest = "prot1"
)

// Site is two emulated Xen servers and a witness.
type Site struct {
	Dir   string // directory for certificates, the configuration and logs
	Hosts map[string]*xen.Host
	Bus   *emulator.LAN

	binary  string
	lans    []*emulator.LAN // LAN A, LAN B, the station bus
	witness *exec.Cmd
}

// timing has long timeouts, because the emulated hosts compete for this machine's CPUs.
const timing = "{lease_ms: 30000, leader_lease_ms: 1000, watchdog_timeout_ms: 30000, reset_time_ms: 2000, " +
	"election_ms: 7000}"

func siteFile() string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line("version: 1\nsite: xen\npki_dir: /etc/bumpless/pki\ntiming: %s", timing)
	line("hosts:")
	for i, name := range Servers {
		line("  - {name: %s, role: server, hypervisor: xen, lan_a: 10.77.1.%d, lan_b: 10.77.2.%d, "+
			"memory_for_guests_mib: 256, bus_bridge: br-bus, watchdog: {kind: device}}", name, i+1, i+1)
	}
	line("  - {name: %s, role: witness, lan_a: %s}", witness, witnessAddress)
	settings := protection.Defaults()
	settings.GoosePeriod, settings.SvRatePerS = 100*time.Millisecond, 2
	settings.Dirty = []protection.Region{{Name: "hot", MiB: 2, PagesPerS: 20, WriteBytes: 64}}
	line("guests:")
	line("  - name: %s\n    hypervisor: xen\n    memory_mib: 128", Guest)
	line("    kernel: /guest/vmlinux.gz\n    initrd: /guest/protection")
	line("    cmdline: %q", xen.GuestOptions+" "+settings.CommandLine())
	line("    mac: 52:54:00:00:01:01\n    budget_ms: 20000\n    preferred_host: %s", Servers[0])
	return b.String()
}

// Start boots the hosts, starts the daemons and bootstraps the cluster. It calls progress after each step.
func Start(ctx context.Context, parts xen.Parts, dir string, progress func(string)) (*Site, error) {
	s := &Site{Dir: dir, Hosts: map[string]*xen.Host{}, binary: filepath.Join(dir, "bumpless")}
	for _, step := range []struct {
		what string
		do   func() error
	}{
		{"the certificates, the configuration and the LANs are ready", s.prepare},
		{"the program is compiled", func() error { _, err := xen.Compile(ctx, s.binary, ""); return err }},
		{"Xen runs on both servers", func() error { return s.startHosts(ctx, parts) }},
		{"the daemons run", func() error { return s.startDaemons(ctx) }},
		{"the cluster is bootstrapped", func() error { return s.bootstrap(ctx) }},
	} {
		if err := step.do(); err != nil {
			return s, fmt.Errorf("step %q failed: %w", step.what, err)
		}
		progress(step.what)
	}
	return s, nil
}

func (s *Site) file(name string) string { return filepath.Join(s.Dir, name) }

func (s *Site) prepare() error {
	if err := errors.Join(os.RemoveAll(s.Dir), os.MkdirAll(s.Dir, 0o755)); err != nil {
		return err
	}
	for _, name := range []string{"lan-a", "lan-b", "bus"} {
		l, err := emulator.NewLAN(s.Dir, name)
		if err != nil {
			return err
		}
		s.lans = append(s.lans, l)
	}
	s.Bus = s.lans[2]
	a, err := pki.Init(s.file("pki"), "xen")
	if err != nil {
		return err
	}
	for i, name := range Servers {
		if err := a.Host(name, net.IPv4(10, 77, 1, byte(i+1)), net.IPv4(10, 77, 2, byte(i+1))); err != nil {
			return err
		}
	}
	outside := strings.ReplaceAll(siteFile(), "pki_dir: /etc/bumpless/pki",
		fmt.Sprintf("pki_dir: %s\nstate_dir: %s\nrun_dir: %s", s.file("pki"), s.file("state"), s.file("run")))
	return errors.Join(a.Host(witness, net.ParseIP(witnessAddress)),
		os.WriteFile(s.file("site.yaml"), []byte(siteFile()), 0o644),
		os.WriteFile(s.file("witness.yaml"), []byte(outside), 0o644))
}

func (s *Site) startHosts(ctx context.Context, parts xen.Parts) error {
	var mu sync.Mutex
	return s.each(func(i int, name string) error {
		devices := []string{"-device", "i6300esb", "-action", "watchdog=poweroff"}
		for n, l := range s.lans {
			id := fmt.Sprintf("lan%d", n)
			devices = append(devices, "-netdev", l.Port(id, name),
				"-device", fmt.Sprintf("virtio-net-pci,romfile=,netdev=%s,mac=52:54:00:77:%02x:%02x", id, i+1, n+1))
		}
		h, err := xen.Start(ctx, parts, xen.Options{Name: name, Log: s.file(name + ".log"), Devices: devices})
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		s.Hosts[name] = h
		return nil
	})
}

// each calls do for all servers concurrently and joins the errors.
func (s *Site) each(do func(i int, name string) error) error {
	errs := make([]error, len(Servers))
	var wait sync.WaitGroup
	for i, name := range Servers {
		wait.Go(func() { errs[i] = do(i, name) })
	}
	wait.Wait()
	return errors.Join(errs...)
}

const (
	// DaemonLog is the path of the daemon's log in dom0.
	DaemonLog = "/var/log/bumpless"
	// Bumpless is the start of a shell command that runs the bumpless program in dom0. Append the arguments to it.
	Bumpless = "bumpless "
)

func (s *Site) startDaemons(ctx context.Context) error {
	log, err := os.Create(s.file("witness.log"))
	if err != nil {
		return err
	}
	defer log.Close()
	hostFile := s.file("witness-host.yaml")
	if err := errors.Join(testbed.Provision("/", hostFile, s.file("witness.yaml")),
		testbed.Provision(s.file("server"), "host.yaml", s.file("site.yaml"))); err != nil {
		return fmt.Errorf("provision the hosts: %w", err)
	}
	s.witness = s.lans[0].Operator(s.binary, "run", "--host-file", hostFile, "--host", witness)
	s.witness.Stdout, s.witness.Stderr = log, log
	s.witness.SysProcAttr.Pdeathsig = syscall.SIGKILL
	if err := s.witness.Start(); err != nil {
		return err
	}
	return s.each(func(i int, name string) error {
		h := s.Hosts[name]
		for to, from := range map[string]string{
			"/bin/bumpless":                      "bumpless",
			"/etc/bumpless/host.yaml":            "server/host.yaml",
			"/etc/bumpless/config.json":          "server/var/lib/bumpless/config.json",
			"/etc/bumpless/site.yaml":            "site.yaml",
			"/etc/bumpless/pki/ca.crt":           "pki/ca.crt",
			"/etc/bumpless/pki/" + name + ".crt": "pki/" + name + ".crt",
			"/etc/bumpless/pki/" + name + ".key": "pki/" + name + ".key",
		} {
			data, err := os.ReadFile(s.file(from))
			if err != nil {
				return err
			}
			if err := h.Put(ctx, to, data); err != nil {
				return err
			}
		}
		_, err := h.Run(ctx, fmt.Sprintf(`set -e
ip link add br-bus type bridge
ip link set eth3 master br-bus
for i in eth1 eth2 eth3 br-bus; do ip link set $i up; done
ip address add 10.77.1.%d/24 dev eth1
ip address add 10.77.2.%d/24 dev eth2
mkdir -p /var/lib/bumpless
mount -t tmpfs -o size=1g,mode=0700 tmpfs /var/lib/bumpless # a host with a full disk takes no guests
chmod 700 /bin/bumpless /etc/bumpless/pki
chmod 600 /etc/bumpless/pki/*.key
mv /etc/bumpless/config.json /var/lib/bumpless/
setsid bumpless run --host %s >%s 2>&1 </dev/null &`, i+1, i+1, name, DaemonLog))
		return err
	})
}

// bootstrap runs `bumpless site recover` until it succeeds. The command fails until the other hosts confirm that
// they have no Raft log yet.
func (s *Site) bootstrap(ctx context.Context) error {
	for {
		_, err := s.Hosts[Servers[0]].Run(ctx, Bumpless+"site recover")
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		case <-time.After(2 * time.Second):
		}
	}
}

// Logs returns the end of each daemon's log, for use in error messages.
func (s *Site) Logs() (text string) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	for _, name := range Servers {
		if h := s.Hosts[name]; h != nil && h.On() {
			out, err := h.Run(ctx, "tail -c 3000 "+DaemonLog+"; xl list; tail -n 5 /var/log/xen/xen-hotplug.log; "+
				"tail -c 600 /var/log/xen/console/guest-*")
			text += fmt.Sprintf("--- %s (%v)\n%s\n", name, err, out)
		}
	}
	log, _ := os.ReadFile(s.file("witness.log"))
	return text + "--- witness\n" + string(log[max(0, len(log)-2000):])
}

// Stop kills the hosts and the witness, and closes the LANs.
func (s *Site) Stop() {
	for _, h := range s.Hosts {
		h.Kill()
	}
	if s.witness != nil && s.witness.Process != nil {
		_ = s.witness.Process.Kill()
		_ = s.witness.Wait()
	}
	for _, l := range s.lans {
		_ = l.Close()
	}
}
