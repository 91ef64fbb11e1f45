package refsite

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/emulator"
)

// Appliances are emulated machines that boot the appliance image. They are set up at their serial ports. They run
// with the shipped timing and with KVM, on a slowed clock (see Options.Clock).
type Appliances struct {
	site *Site

	mu       sync.Mutex // guards machines, and the CA's folder
	machines map[string]*emulator.Machine
}

// consoleTimeout bounds each step at a serial port.
const consoleTimeout = 20 * time.Minute

// networks are the networks of a machine's ports, in sequence.
var networks = []string{testbed.LANA, testbed.LANB, testbed.Bus, testbed.Management}

func (a *Appliances) settings() []string { return nil }

func (a *Appliances) filesDir() string { return "/etc/bumpless/files" }

func (a *Appliances) hostSettings(host string) []string {
	lines := []string{"console: {device: /dev/ttyS0, role: ENGINEER}"}
	if host != Witness {
		lines = append(lines, "watchdog: {kind: device}")
	}
	return lines
}

func (a *Appliances) install(ctx context.Context) error {
	a.machines, a.site.offlineCA = map[string]*emulator.Machine{}, true
	for _, args := range [][]string{{"pki", "init", "pki", siteName}, {"pki", "operator", "pki", engineer, "ENGINEER"}} {
		if _, err := a.site.Output(ctx, "", args...); err != nil {
			return err
		}
	}
	for _, host := range Hosts {
		for _, network := range networks {
			port := testbed.Port(host, network)
			err := errors.Join(testbed.IP("tuntap add mode tap name", port), a.site.Bed.Heal(host, network))
			if err != nil {
				return err
			}
		}
		if err := a.site.Bus.Watch(host, testbed.Port(host, testbed.Bus)); err != nil {
			return err
		}
		if err := a.PowerOn(host); err != nil {
			return err
		}
	}
	// A machine without power ends each wait at its serial port.
	defer context.AfterFunc(ctx, func() {
		for _, host := range Hosts {
			a.machine(host).Kill()
		}
	})()
	var all sync.WaitGroup
	errs := make([]error, len(Hosts))
	for i, host := range Hosts {
		all.Go(func() {
			if err := a.setUp(ctx, a.machine(host), i+1); err != nil {
				errs[i] = fmt.Errorf("set up %s: %w", host, err)
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

func (a *Appliances) machine(host string) *emulator.Machine {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.machines[host]
}

// PowerOn starts the host's emulator. The first start creates its disk from the image.
func (a *Appliances) PowerOn(host string) error {
	o := emulator.Options{
		Name:      host,
		Dir:       filepath.Join(a.site.Dir, host),
		Image:     a.site.Image,
		DiskSize:  4 << 30,
		MemoryMiB: 1024 + 2*serverMiB,
		MAC:       fmt.Sprintf("52:54:00:77:%02x:00", slices.Index(Hosts, host)+1),
		Clock:     a.site.Clock,
		NVMe:      true,
		KVM:       host != Witness,
		// KVM in a real-time kernel needs a constant TSC, which the emulated CPU does not advertise.
		KernelOptions: "setcpuid=constant_tsc tsc=reliable no_timer_check mitigations=off",
	}
	if host == Witness {
		o.MemoryMiB = 512
	}
	for _, network := range networks {
		o.Taps = append(o.Taps, testbed.Port(host, network))
	}
	m, err := emulator.Start(o)
	if err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.machines[host] = m
	return nil
}

// PowerCut kills the host's emulator.
func (a *Appliances) PowerCut(host string) error {
	if m := a.machine(host); m != nil {
		m.Kill()
	}
	return nil
}

// On reports whether the host's emulator is running.
func (a *Appliances) On(host string) bool {
	m := a.machine(host)
	return m != nil && m.Runs()
}

// SetDiskWarnings sets the critical warnings of the host's emulated NVMe disk.
func (a *Appliances) SetDiskWarnings(host string, bits byte) error {
	return a.machine(host).SetNVMeWarnings(bits)
}

// Log returns the path of the file with all output of the host's serial port.
func (a *Appliances) Log(host string) string { return filepath.Join(a.site.Dir, host, "serial.log") }

// setUp configures a new machine by typing at its console. number is the host part of its addresses.
func (a *Appliances) setUp(ctx context.Context, m *emulator.Machine, number int) error {
	if _, err := m.Expect(emulator.Prompt, consoleTimeout); err != nil {
		return err
	}
	list, err := m.Command(emulator.Prompt, "ports", consoleTimeout)
	if err != nil {
		return err
	}
	ports := map[string]string{}
	for i, network := range networks {
		if ports[network], err = portName(list, m.PortMAC(i)); err != nil {
			return err
		}
	}
	for _, line := range []string{
		"name " + m.Name,
		fmt.Sprintf("lan-a %s %s/24", ports[testbed.LANA], testbed.Address(number, testbed.LANA)),
		fmt.Sprintf("lan-b %s %s/24", ports[testbed.LANB], testbed.Address(number, testbed.LANB)),
		fmt.Sprintf("management %s %s/24", ports[testbed.Management], testbed.Address(number, testbed.Management)),
		fmt.Sprintf("bus %s %s", ports[testbed.Bus], testbed.BusBridge),
	} {
		if err := accepted(m.Command(emulator.Prompt, line, consoleTimeout)); err != nil {
			return fmt.Errorf("%s: %w", line, err)
		}
	}
	if err := a.sign(ctx, m); err != nil {
		return err
	}
	for _, paste := range []struct{ command, file string }{
		{"ca", a.site.pki("ca.crt")},
		{"certificate", a.site.pki(m.Name + ".crt")},
		{"site", a.site.Laptop("site.yaml")},
	} {
		text, err := os.ReadFile(paste.file)
		if err != nil {
			return err
		}
		if err := accepted(m.Paste(emulator.Prompt, paste.command, string(text), consoleTimeout)); err != nil {
			return fmt.Errorf("%s: %w", paste.command, err)
		}
	}
	files, err := a.site.Centre.Files()
	if err != nil {
		return err
	}
	for name, content := range files {
		if err := accepted(m.Paste(emulator.Prompt, "file "+name, content, consoleTimeout)); err != nil {
			return fmt.Errorf("file %s: %w", name, err)
		}
	}
	if err := m.Type("start"); err != nil {
		return err
	}
	_, err = m.Expect(m.Name+"> ", consoleTimeout)
	return err
}

// sign has the machine request its certificate, and signs the request on the laptop.
func (a *Appliances) sign(ctx context.Context, m *emulator.Machine) error {
	request, err := m.Command(emulator.Prompt, "csr", consoleTimeout)
	if err != nil {
		return err
	}
	file := a.site.Laptop(m.Name + ".request")
	if err := os.WriteFile(file, []byte(request), 0o644); err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	_, err = a.site.Output(ctx, "", "pki", "sign", "pki", file)
	return err
}

// accepted returns an error if a setup command has failed. The console has no exit status, so it reads the output.
func accepted(output string, err error) error {
	if err == nil && strings.Contains(output, "not done") {
		return errors.New(output)
	}
	return err
}

// portName finds the port with the given MAC address in the output of the `ports` command.
func portName(list, mac string) (string, error) {
	for line := range strings.Lines(list) {
		if words := strings.Fields(line); len(words) > 1 && words[1] == mac {
			return words[0], nil
		}
	}
	return "", fmt.Errorf("no port has the address %s: %s", mac, list)
}
