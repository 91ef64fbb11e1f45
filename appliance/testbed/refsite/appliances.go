package refsite

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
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

	mu       sync.Mutex // guards machines
	machines map[string]*emulator.Machine
}

// consoleTimeout bounds each step at a serial port.
const consoleTimeout = 20 * time.Minute

// networks are the networks of a machine's ports, in sequence.
var networks = []string{testbed.LANA, testbed.LANB, testbed.Bus, testbed.Management}

func (a *Appliances) settings() []string { return nil }

func (a *Appliances) filesDir() string { return "/etc/bumpless/files" }

// hostSettings only makes the site file valid. The machines take their own settings from `site create` and `site join`.
func (a *Appliances) hostSettings(host string) []string {
	if host == Witness {
		return nil
	}
	return []string{"watchdog: {kind: device}"}
}

func (a *Appliances) install(ctx context.Context) error {
	a.machines = map[string]*emulator.Machine{}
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
	files, err := a.site.Centre.Files()
	if err != nil {
		return err
	}
	var all sync.WaitGroup
	errs := make([]error, len(Hosts))
	for i, host := range Hosts {
		all.Go(func() {
			if _, errs[i] = a.machine(host).Expect(emulator.Prompt, consoleTimeout); errs[i] == nil {
				errs[i] = a.paste(host, files)
			}
		})
	}
	all.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return a.form(ctx)
}

// joinCommand and fingerprint match the output of `site create`.
var (
	joinCommand = regexp.MustCompile(`join ([0-9A-Z-]{20,})`)
	fingerprint = regexp.MustCompile(`SHA256:\S+`)
)

// form runs `site create` and `site join` at the consoles, and logs the laptop in. Only the first server gets its ports
// and addresses as flags. The other machines find theirs.
func (a *Appliances) form(ctx context.Context) error {
	s := a.site
	defaults, err := os.ReadFile(s.Laptop("site.yaml"))
	if err != nil {
		return err
	}
	s.announce("%s> file site.yaml", HostA)
	if err := a.paste(HostA, map[string]string{"site.yaml": string(defaults)}); err != nil {
		return err
	}
	port := func(network string) string { return fmt.Sprint("eth", slices.Index(networks, network)) }
	at := func(network string) string { return port(network) + "=" + testbed.Address(1, network) + "/24" }
	memory := fmt.Sprint(" --memory-mib ", serverMiB)
	s.announce("%s> site create %s", HostA, siteName)
	output, err := a.setUp(HostA, fmt.Sprintf(
		"site create %s --user %s --defaults site.yaml --lan-a %s --lan-b %s --management %s --bus %s%s",
		siteName, engineer, at(testbed.LANA), at(testbed.LANB), at(testbed.Management), port(testbed.Bus), memory))
	if err != nil {
		return err
	}
	tokens := joinCommand.FindAllStringSubmatch(output, -1)
	if len(tokens) != 2 {
		return fmt.Errorf("site create has printed %d tokens; want 2: %s", len(tokens), output)
	}
	for i, join := range []struct{ host, flags string }{{HostB, memory}, {Witness, " --witness"}} {
		s.Secrets = append(s.Secrets, tokens[i][1])
		s.announce("%s> site join TOKEN%s", join.host, join.flags)
		if _, err := a.setUp(join.host, "site join "+tokens[i][1]+join.flags); err != nil {
			return err
		}
	}
	return s.logIn(ctx, fingerprint.FindString(output))
}

// setUp runs `site create` or `site join`, accepts all proposals, enters the engineer's password, and returns the
// output.
func (a *Appliances) setUp(host, command string) (output string, err error) {
	const asksPassword = "assword: " // also in "Repeat password: "
	m := a.machine(host)
	for line, seen := command+" --yes", asksPassword; seen == asksPassword && err == nil; line = a.site.password {
		if err = m.Type(line); err == nil {
			output, seen, err = m.ExpectOneOf(consoleTimeout, asksPassword, emulator.Prompt)
		}
	}
	if err := accepted(output, err); err != nil {
		return "", fmt.Errorf("set up %s: %w", host, err)
	}
	return output, nil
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
		TPM:       true, // an unencrypted data partition is a standing alarm
		KVM:       host != Witness,
		// KVM in a real-time kernel needs a constant TSC, which the emulated CPU does not advertise.
		KernelOptions: "setcpuid=constant_tsc tsc=reliable no_timer_check mitigations=off",
	}
	if host == Witness {
		o.MemoryMiB = 768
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

// paste stores files, by their names, on a machine that is not set up yet.
func (a *Appliances) paste(host string, files map[string]string) error {
	for name, content := range files {
		if err := accepted(a.machine(host).Paste(emulator.Prompt, "file "+name, content, consoleTimeout)); err != nil {
			return fmt.Errorf("paste %s at the console of %s: %w", name, host, err)
		}
	}
	return nil
}

// accepted returns an error if a setup command has failed. The console has no exit status, so it reads the output.
func accepted(output string, err error) error {
	if err == nil && strings.Contains(output, "not done") {
		return errors.New(output)
	}
	return err
}
