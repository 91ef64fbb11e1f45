// Package pair runs a guest on two test-bed hosts without daemons, and provides what is needed to move it back and
// forth. The caller takes the role of both daemons and of the Raft log. It must let an instance run only when they
// would.
package pair

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"time"

	"bumpless/appliance/identity/pki"
	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/observer"
	"bumpless/appliance/testbed/protection"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/qemu"
	"bumpless/migrate/link"
)

// Hosts lists the names of a pair's hosts. The guest boots on the first.
var Hosts = []string{"src", "dst"}

// Other returns the name of the pair's other host.
func Other(host string) string {
	if host == Hosts[0] {
		return Hosts[1]
	}
	return Hosts[0]
}

// Guest is the name of the guest.
const Guest = "prot"

// Pair is two hosts and one guest.
type Pair struct {
	Dir      string // directory for all files; keep it short, as a socket path is limited to 108 bytes
	Binary   string // path of the bumpless program
	Bed      *testbed.Bed
	Observer *observer.Observer

	Settings protection.Settings // the guest's settings
	Runners  map[string]*qemu.Runner
	At       string // host of the guest; "" before the first boot
	Epoch    uint64 // epoch of the running instance
	BootID   uint32

	writesDisk bool   // whether the guest has a writable disk
	last       uint64 // last epoch assigned
	corrupt    uint64 // corrupt pages that the guest has found since it booted
	failures   uint64 // workload failures reported so far
}

// New builds a test bed with two hosts. Call testbed.Enter first.
func New(dir, binary string) (*Pair, error) {
	p := &Pair{Dir: dir, Binary: binary, Runners: map[string]*qemu.Runner{}}
	var err error
	if p.Bed, err = testbed.New(testbed.Options{Hosts: Hosts, Dir: dir}); err != nil {
		return nil, err
	}
	ports := map[string]string{}
	for _, host := range Hosts {
		ports[host] = testbed.Port(host, testbed.Bus)
	}
	p.Observer, err = observer.New(ports)
	return p, errors.Join(err, p.certificates())
}

func (p *Pair) certificates() error {
	a, err := pki.Init(filepath.Join(p.Dir, "pki"), "pair")
	if err != nil {
		return err
	}
	for _, host := range Hosts {
		lanA, lanB := net.ParseIP(p.Address(host, testbed.LANA)), net.ParseIP(p.Address(host, testbed.LANB))
		if err := a.Host(host, lanA, lanB); err != nil {
			return err
		}
	}
	return nil
}

// TLS returns the paths of a host's certificate, its key and the CA certificate.
func (p *Pair) TLS(host string) link.Files {
	dir := filepath.Join(p.Dir, "pki")
	return link.Files{
		Cert: filepath.Join(dir, host+".crt"),
		Key:  filepath.Join(dir, host+".key"),
		CA:   filepath.Join(dir, "ca.crt"),
	}
}

// Address returns a host's IP address in a LAN.
func (p *Pair) Address(host, lan string) string {
	return testbed.Address(p.Bed.Host(host).Number, lan)
}

// Close kills all instances of the guest and powers both hosts off.
func (p *Pair) Close() error {
	if p.Observer != nil {
		p.Observer.Close()
	}
	ctx, cancel := context.WithTimeout(context.Background(), KillWait)
	defer cancel()
	return errors.Join(p.ShutDown(ctx), p.Bed.Close())
}

// Timeouts for killing, starting, booting and verifying the guest.
const (
	KillWait   = 10 * time.Second
	StartWait  = 30 * time.Second
	BootWait   = 2 * time.Minute
	RoundWait  = 5 * time.Minute // timeout for an emulated guest to complete its workload once
	VerifyWait = 2 * time.Minute
)

// ShutDown kills every instance of the guest.
func (p *Pair) ShutDown(ctx context.Context) error {
	var errs []error
	for host := range p.Runners {
		errs = append(errs, p.Kill(ctx, host, p.last))
	}
	p.At = ""
	return errors.Join(errs...)
}

// Kill kills the host's instances whose epoch is at most upTo, and waits for them to exit.
func (p *Pair) Kill(ctx context.Context, host string, upTo uint64) error {
	_, err := p.Runners[host].Kill(ctx, Guest, upTo)
	return err
}

// Boot starts the guest on the first host. It waits until the guest has filled and verified its memory and any writable
// disk. If the guest has a workload, Boot also waits until that has run once, so that its servers and data are warmed
// up. specs returns the guest's definition for each host, which must match settings.
func (p *Pair) Boot(ctx context.Context, settings protection.Settings, specs func(host string) vm.Spec) error {
	if err := p.ShutDown(ctx); err != nil {
		return err
	}
	p.Settings = settings
	for _, host := range Hosts {
		spec := specs(host)
		p.writesDisk = slices.ContainsFunc(spec.Disks, func(d vm.Disk) bool { return !d.ReadOnly })
		p.Runners[host] = &qemu.Runner{
			Store:          vm.Store{RunDir: filepath.Join(p.Dir, host), Specs: map[string]vm.Spec{Guest: spec}},
			Binary:         "qemu-system-x86_64",
			HostNamespaces: true,
		}
	}
	began := time.Now()
	epoch, err := p.Start(ctx, Hosts[0], false)
	if err != nil {
		return err
	}
	p.At, p.Epoch = Hosts[0], epoch
	seen, err := p.booted(began)
	if err != nil {
		return fmt.Errorf("boot the guest: %w; console: %s", err, p.Console())
	}
	p.BootID, p.corrupt, p.failures = seen.Report.BootID, seen.Report.CorruptPages, 0
	return nil
}

func (p *Pair) booted(began time.Time) (testbed.Sighting, error) {
	wait, program := BootWait, p.Settings.Load != ""
	if program {
		wait += RoundWait
	}
	seen, err := p.Observer.Wait(p.Settings.GocbRef, wait, func(s testbed.Sighting) bool {
		r := s.Report
		return s.At.After(began) && r.VerifyPasses >= 2 && (!p.writesDisk || r.DiskPasses > 0) &&
			(!program || r.LoadRounds > 0 || r.LoadFailures > 0)
	})
	if err == nil && seen.Report.LoadFailures > 0 {
		err = errors.New("the guest's workload failed")
	}
	return seen, err
}

// Console returns the last 2000 bytes of the guest's console output, for error messages.
func (p *Pair) Console() string {
	ctx, cancel := context.WithTimeout(context.Background(), KillWait)
	defer cancel()
	text, err := p.Runners[p.At].Console(ctx, Guest, p.Epoch)
	if err != nil {
		return err.Error()
	}
	return text[max(0, len(text)-2000):]
}

// Start starts an instance of the guest in the host's network, and returns its epoch.
func (p *Pair) Start(ctx context.Context, host string, incoming bool) (epoch uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, StartWait)
	defer cancel()
	p.last++
	return p.last, p.Bed.Host(host).InNetwork(func() error {
		return p.Runners[host].Start(ctx, Guest, p.last, incoming)
	})
}

// PID returns the process ID of the instance with the given epoch.
func (p *Pair) PID(host string, epoch uint64) (int, error) {
	c, found, err := p.instance(host, epoch)
	if err == nil && !found {
		err = fmt.Errorf("the guest has no instance with epoch %d on %s", epoch, host)
	}
	return c.PID, err
}

// State returns the state of the instance with the given epoch, or "" if there is none.
func (p *Pair) State(ctx context.Context, host string, epoch uint64) (vm.State, error) {
	c, found, err := p.instance(host, epoch)
	if err != nil || !found {
		return "", err
	}
	return p.Runners[host].State(ctx, c), nil
}

func (p *Pair) instance(host string, epoch uint64) (vm.Instance, bool, error) {
	instances, err := p.Runners[host].Find()
	if err != nil {
		return vm.Instance{}, false, err
	}
	for _, c := range instances {
		if c.Epoch == epoch {
			return c, true, nil
		}
	}
	return vm.Instance{}, false, nil
}

// Arrived records that the guest now runs on the given host with the given epoch.
func (p *Pair) Arrived(host string, epoch uint64) error {
	p.At, p.Epoch = host, epoch
	return p.Runners[host].MarkRan(Guest, epoch)
}
