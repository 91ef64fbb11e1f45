package testbed

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/identity/pki"
	"bumpless/appliance/testbed/mergingunit"
	"bumpless/appliance/testbed/observer"
	"bumpless/iec61850/ether"
)

// WitnessHost is the name of the host that only votes.
const WitnessHost = "witness"

// isWitness reports whether the host is a witness. A site with 3 servers has a second witness, "witness2".
func isWitness(host string) bool { return strings.HasPrefix(host, WitnessHost) }

// ClusterOptions configures a cluster of Bumpless hosts on a test bed.
type ClusterOptions struct {
	Dir             string // directory for disks, logs and certificates; keep the path short
	Binary          string // path of the bumpless program
	Kernel, Initrd  string // boot files of the protection guest
	Hosts           []string
	Guests          []GuestOptions
	Timing          Timing
	LinkBitsPerS    int64 // rate limit of each LAN port; 0 means no limit
	Policy          string
	MarginMs        int
	ResumeLatencyMs int   // move.resume_latency_ms in the configuration
	GuestCPUs       []int // CPUs that guests may use on each server; empty means all
	// QEMU is the path of the QEMU binary that the hosts run; "" selects the installed QEMU. With the fake QEMU,
	// guests start instantly but cannot move.
	QEMU string
	// BusAddresses lets the hosts also reach each other over the station bus.
	BusAddresses bool
	// Fences gives each server a BMC that the other hosts can reach. See Cluster.BMC.
	Fences bool
	// WakeOnLAN lets a magic packet in LAN A power on each server.
	WakeOnLAN bool
	// EditSite, if not nil, modifies the text of the configuration before it is written.
	EditSite func(string) string
	// BeforeStart is run for each host right before its first daemon is started.
	BeforeStart func(c *Cluster, host string) error
	// CertificatesFrom is the start of the host certificates' validity. The default is now.
	CertificatesFrom time.Time
	// NoSampledValues leaves out the simulated merging unit that sends Sampled Values, to save CPU time. Guests of the
	// fake QEMU do not need these values.
	NoSampledValues bool
	// Off powers the hosts on without starting their daemons.
	Off bool
	// Blank powers the hosts on as new machines, without certificates or a host file. See Cluster.Enrol.
	Blank bool
}

// Sighting and Sightings are what a cluster's Observer records.
type (
	Sighting  = observer.Sighting
	Sightings = observer.Sightings
)

// Cluster is a test bed whose hosts run the Bumpless daemon.
type Cluster struct {
	Bed      *Bed
	Observer *observer.Observer

	options  ClusterOptions
	unit     *mergingunit.Unit
	consoles map[string]*Terminal
	bmcs     map[string]*BMC
	wake     *ether.Conn // receives Wake-on-LAN packets; nil without WakeOnLAN
}

// NewCluster builds a test bed, creates the site's certificates and configuration, and starts every host's daemon.
func NewCluster(o ClusterOptions) (*Cluster, error) {
	c := &Cluster{options: o, consoles: map[string]*Terminal{}, bmcs: map[string]*BMC{}}
	if err := c.build(); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

func (c *Cluster) build() error {
	var err error
	bed := Options{Hosts: c.options.Hosts, Dir: c.options.Dir, LinkBitsPerS: c.options.LinkBitsPerS}
	if c.Bed, err = New(bed); err != nil {
		return err
	}
	for _, host := range c.options.Hosts {
		if c.consoles[host], err = newTerminal(); err != nil {
			return err
		}
	}
	if !c.options.Blank {
		if err := c.certificates(); err != nil {
			return err
		}
	}
	if c.options.Fences {
		if err := c.startBMCs(); err != nil {
			return err
		}
	}
	if c.options.WakeOnLAN {
		if err := c.listenToWake(); err != nil {
			return err
		}
	}
	if err := errors.Join(c.writeHook(), c.makeHardware()); err != nil {
		return err
	}
	site := c.siteFile()
	if c.options.EditSite != nil {
		site = c.options.EditSite(site)
	}
	if err := os.WriteFile(c.SiteFile(), []byte(site), 0o600); err != nil {
		return fmt.Errorf("write the site file: %w", err)
	}
	if c.Observer, err = observer.New(nil); err != nil {
		return err
	}
	if len(c.options.Guests) > 0 && !c.options.NoSampledValues {
		s := c.options.Guests[0].Settings
		if c.unit, err = PlugInMergingUnit(s.SvID, s.SvRatePerS, time.Second); err != nil {
			return err
		}
	}
	for _, host := range c.options.Hosts {
		if err := c.Observer.Watch(host, Port(host, Bus)); err != nil {
			return err
		}
		if c.options.BeforeStart != nil {
			if err := c.options.BeforeStart(c, host); err != nil {
				return err
			}
		}
		if c.options.Blank {
			continue
		}
		if err := c.SetUp(host); err != nil {
			return err
		}
		if c.options.Off {
			continue
		}
		if err := c.StartDaemon(host); err != nil {
			return err
		}
	}
	if c.options.Off || c.options.Blank {
		return nil
	}
	return c.Bootstrap()
}

// Bootstrap bootstraps the Raft cluster on the first host.
// The daemons of all hosts must be running or starting.
func (c *Cluster) Bootstrap() error {
	var err error
	for end := time.Now().Add(daemonTimeout); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(context.Background(), daemonTimeout)
		_, err = api.Init.Call(ctx, c.Client(c.options.Hosts[0]), api.Nothing{})
		cancel()
		if err == nil {
			return nil
		}
	}
	return fmt.Errorf("bootstrap the cluster: %w%s", err, c.Logs())
}

func (c *Cluster) certificates() error {
	a, err := pki.Init(c.PKIDir(), "test-bed")
	if err != nil {
		return err
	}
	if from := c.options.CertificatesFrom; !from.IsZero() {
		a.Now = func() time.Time { return from }
	}
	for i, host := range c.options.Hosts {
		if err := a.Host(host, net.ParseIP(Address(i+1, LANA)), net.ParseIP(Address(i+1, LANB))); err != nil {
			return err
		}
	}
	return nil
}

// RenewCertificate gives a host a new key and certificate, which a running daemon loads within seconds.
func (c *Cluster) RenewCertificate(host string) error {
	a, err := pki.Open(c.PKIDir())
	if err != nil {
		return err
	}
	base, n := filepath.Join(c.PKIDir(), host), slices.Index(c.options.Hosts, host)+1
	return errors.Join(os.Remove(base+".crt"), os.Remove(base+".key"),
		a.Host(host, net.ParseIP(Address(n, LANA)), net.ParseIP(Address(n, LANB))))
}

// PKIDir returns the folder of the site's keys and certificates.
func (c *Cluster) PKIDir() string { return filepath.Join(c.options.Dir, "pki") }

// SiteFile returns the path of the configuration file. The path is the same on every host.
func (c *Cluster) SiteFile() string { return filepath.Join(c.options.Dir, "site.yaml") }

// SiteText returns the site file as the cluster generates it, before EditSite changes it.
func (c *Cluster) SiteText() string { return c.siteFile() }

// Options returns the options that the cluster was built with.
func (c *Cluster) Options() ClusterOptions { return c.options }

// Console returns the operator's end of a host's serial port.
func (c *Cluster) Console(host string) *Terminal { return c.consoles[host] }

const daemonTimeout = 20 * time.Second

// HostFile is the path of the host file on every host.
const HostFile = DiskDir + "/host.yaml"

// SetUp provisions a host with the site file.
func (c *Cluster) SetUp(host string) error {
	return Provision(fmt.Sprintf("/proc/%d/root", c.Bed.Host(host).PID()), HostFile, c.SiteFile())
}

// StartDaemon starts a host's daemon.
func (c *Cluster) StartDaemon(host string) error {
	ctx, cancel := context.WithTimeout(context.Background(), daemonTimeout)
	defer cancel()
	_, err := c.Bed.Host(host).StartDaemon(ctx, "/usr/bin/env", "BUMPLESS_BEFORE_STOP="+c.HookPath(),
		c.options.Binary, "run", "--host-file", HostFile, "--host", host)
	return err
}

// PowerOn boots a host that is off and starts its daemon. If that fails, it powers the host off again.
func (c *Cluster) PowerOn(host string) error {
	if err := c.Bed.Boot(host); err != nil {
		return err
	}
	err := c.Observer.Watch(host, Port(host, Bus))
	if err == nil {
		err = c.StartDaemon(host)
	}
	if err != nil {
		return errors.Join(err, c.Bed.PowerCut(host))
	}
	return nil
}

// Client returns a client that calls the host's daemon over its unix socket, like root on that host.
func (c *Cluster) Client(host string) *rpc.Client {
	return rpc.NewLocalClient(c.Socket(host))
}

// Socket returns the path of a daemon's unix socket, as the test process sees it.
func (c *Cluster) Socket(host string) string {
	return fmt.Sprintf("/proc/%d/root%s/bumpless/api.sock", c.Bed.Host(host).PID(), RunDir)
}

// Wait polls the hosts' daemons until ok accepts the status of one of them, and returns that status. If that takes
// longer than limit, it returns an error that uses the text in what to describe the awaited state.
func (c *Cluster) Wait(limit time.Duration, what string, ok func(api.Status) bool) (api.Status, error) {
	var last api.Status
	var lastErr error
	for end := time.Now().Add(limit); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		for _, host := range c.options.Hosts {
			if !c.Bed.Host(host).On() {
				continue
			}
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			s, err := api.GetStatus.Call(ctx, c.Client(host), api.Nothing{})
			cancel()
			if err != nil {
				lastErr = err
				continue
			}
			if last = s; ok(s) {
				return s, nil
			}
		}
	}
	return last, fmt.Errorf("waited %v for %s; last status: %+v; last error: %v%s",
		limit, what, last, lastErr, c.Logs())
}

// Logs returns the last 4000 bytes of each daemon's log, for use in error messages.
func (c *Cluster) Logs() (text string) {
	for _, host := range c.options.Hosts {
		b, err := os.ReadFile(filepath.Join(c.options.Dir, host, "daemon.log"))
		if err != nil {
			continue
		}
		text += fmt.Sprintf("\n--- %s\n%s", host, b[max(0, len(b)-4000):])
	}
	return text
}

// SaveLogs copies every daemon's log into dir, as PREFIX-HOST.log. It also saves the console of each running guest,
// as PREFIX-GUEST.console.
func (c *Cluster) SaveLogs(dir, prefix string) error {
	var errs []error
	for _, host := range c.options.Hosts {
		b, err := os.ReadFile(filepath.Join(c.options.Dir, host, "daemon.log"))
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, prefix+"-"+host+".log"), b, 0o644)
		}
		errs = append(errs, err)
	}
	for _, g := range c.options.Guests {
		if text := c.GuestConsole(g.Name); text != "" {
			errs = append(errs, os.WriteFile(filepath.Join(dir, prefix+"-"+g.Name+".console"), []byte(text), 0o644))
		}
	}
	return errors.Join(errs...)
}

// GuestConsole returns the recent output of a guest's serial line, or "" if no host provides it.
func (c *Cluster) GuestConsole(guest string) (text string) {
	for _, host := range c.options.Hosts {
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		err := api.WatchConsole.Call(ctx, c.Client(host), api.ConsoleRequest{Guest: guest, NoFollow: true},
			func(l api.ConsoleLine) { text += string(l.Text) })
		if cancel(); err == nil {
			break
		}
	}
	return text
}

// Close powers off all hosts and releases the cluster's resources.
func (c *Cluster) Close() error {
	var errs []error
	if c.Observer != nil {
		c.Observer.Close()
	}
	if c.wake != nil {
		errs = append(errs, c.wake.Close())
	}
	if c.unit != nil {
		errs = append(errs, c.unit.Close(), IP("link del", muPort))
	}
	for _, b := range c.bmcs {
		errs = append(errs, b.server.Close())
	}
	if c.Bed != nil {
		errs = append(errs, c.Bed.Close())
	}
	for _, t := range c.consoles {
		errs = append(errs, t.Close())
	}
	return errors.Join(errs...)
}

// AlarmTexts returns the texts of the alarms in s.
func AlarmTexts(s api.Status) (texts []string) {
	for _, a := range s.Alarms {
		texts = append(texts, a.Text)
	}
	return texts
}
