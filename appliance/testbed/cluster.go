package testbed

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/pki"
	"bumpless/appliance/testbed/mergingunit"
	"bumpless/iec61850/ether"
)

// WitnessHost is the name of the host that only votes.
const WitnessHost = "witness"

// isWitness: a site with 3 servers has a second one, "witness2".
func isWitness(host string) bool { return strings.HasPrefix(host, WitnessHost) }

// ClusterOptions of a whole appliance on a bed.
type ClusterOptions struct {
	Dir             string // of the hosts' disks, logs and certificates; a short path
	Binary          string // the bumpless program
	Kernel, Initrd  string // of the protection guest
	Hosts           []string
	Guests          []GuestOptions
	Timing          Timing
	LinkBitsPerS    int64 // of each LAN port; 0: not shaped
	Policy          string
	MarginMs        int
	ResumeLatencyMs int   // of the site file
	GuestCPUs       []int // of every server; none: all
	// QEMU is the binary that the hosts run, "" for the machine's own. With
	// the fake QEMU a guest is there at once, and cannot move.
	QEMU string
	// BusAddresses: the hosts reach each other over the station bus, too.
	BusAddresses bool
	// Fences: each server has a BMC that the others reach, see Cluster.BMC.
	Fences bool
	// WakeOnLAN: each server is switched on by a magic packet in LAN A.
	WakeOnLAN bool
	// EditSite changes the site file before it is written; nil for none.
	EditSite func(string) string
	// BeforeStart is run for each host right before its first daemon is started.
	BeforeStart func(c *Cluster, host string) error
	// CertificatesFrom is when the hosts' certificates begin; now unless it is set.
	CertificatesFrom time.Time
	// NoSampledValues leaves out the merging unit, which costs CPU time. Fake guests do not subscribe to it.
	NoSampledValues bool
	// Off: the hosts have power, and no daemon is started.
	Off bool
}

// Cluster is a bed whose hosts run the appliance.
type Cluster struct {
	Bed      *Bed
	Observer *Observer

	options  ClusterOptions
	unit     *mergingunit.Unit
	consoles map[string]*Terminal
	bmcs     map[string]*BMC
	wake     *ether.Conn // nil: no port listens while its host is off
}

// NewCluster builds the bed, makes the site's certificates and its site file,
// and starts every host's daemon.
func NewCluster(o ClusterOptions) (*Cluster, error) {
	c := &Cluster{options: o, consoles: map[string]*Terminal{}, bmcs: map[string]*BMC{}}
	if err := c.build(); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

func (c *Cluster) build() error {
	var err error
	if c.Bed, err = New(Options{Hosts: c.options.Hosts, Dir: c.options.Dir, LinkBitsPerS: c.options.LinkBitsPerS}); err != nil {
		return err
	}
	for _, host := range c.options.Hosts {
		if c.consoles[host], err = newTerminal(); err != nil {
			return err
		}
	}
	if err := c.certificates(); err != nil {
		return err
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
	if c.Observer, err = NewObserver(nil); err != nil {
		return err
	}
	if len(c.options.Guests) > 0 && !c.options.NoSampledValues {
		s := c.options.Guests[0].Settings
		if c.unit, err = plugInMergingUnit(s.SvID, s.SvRatePerS); err != nil {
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
	if c.options.Off {
		return nil
	}
	return c.Begin()
}

// Begin begins the site's log on the first host, as a person does once in a site's life.
// Every host's daemon must run, or have been started just now.
func (c *Cluster) Begin() error {
	var err error
	for end := time.Now().Add(daemonWait); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(context.Background(), daemonWait)
		_, err = api.Init.Call(ctx, c.Client(c.options.Hosts[0]), api.InitRequest{})
		cancel()
		if err == nil {
			return nil
		}
	}
	return fmt.Errorf("begin the site's log: %w%s", err, c.Logs())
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

// PKIDir returns the folder of the site's keys and certificates.
func (c *Cluster) PKIDir() string { return filepath.Join(c.options.Dir, "pki") }

// SiteFile is the path of the site file, the same seen from every host.
func (c *Cluster) SiteFile() string { return filepath.Join(c.options.Dir, "site.yaml") }

// SiteText returns the site file as the cluster generates it, before EditSite changes it.
func (c *Cluster) SiteText() string { return c.siteFile() }

// Options returns the options that the cluster was built with.
func (c *Cluster) Options() ClusterOptions { return c.options }

// Console is the operator's end of a host's serial port.
func (c *Cluster) Console(host string) *Terminal { return c.consoles[host] }

const daemonWait = 20 * time.Second

// HostFile is the path of the host file on every host.
const HostFile = DiskDir + "/host.yaml"

// SetUp runs `bumpless setup` with the site file on a host, as an installer does.
func (c *Cluster) SetUp(host string) error {
	ctx, cancel := context.WithTimeout(context.Background(), daemonWait)
	defer cancel()
	_, err := c.Bed.Host(host).Exec(ctx, c.options.Binary, "setup", "--force", "--host-file", HostFile, c.SiteFile())
	return err
}

// StartDaemon starts a host's daemon.
func (c *Cluster) StartDaemon(host string) error {
	ctx, cancel := context.WithTimeout(context.Background(), daemonWait)
	defer cancel()
	_, err := c.Bed.Host(host).StartDaemon(ctx, c.options.Binary, "run", "--host-file", HostFile, "--host", host)
	return err
}

// PowerOn boots a host that is off, and starts its daemon. A host on which that fails is
// off again.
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

// Client talks to a host's daemon as the host's root would, through the
// host's own file system.
func (c *Cluster) Client(host string) *rpc.Client {
	return rpc.NewLocalClient(c.Socket(host))
}

// Socket returns the path of a daemon's unix socket, as the test process sees it.
func (c *Cluster) Socket(host string) string {
	return fmt.Sprintf("/proc/%d/root%s/bumpless/api.sock", c.Bed.Host(host).PID(), RunDir)
}

// Wait asks the hosts' daemons for their status until one says what ok wants.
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
	return last, fmt.Errorf("waited %v for %s; last status: %+v; last error: %v%s", limit, what, last, lastErr, c.Logs())
}

// Logs are the ends of the daemons' logs, for an error.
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

// SaveLogs copies every daemon's log into dir, as PREFIX-HOST.log.
func (c *Cluster) SaveLogs(dir, prefix string) error {
	var errs []error
	for _, host := range c.options.Hosts {
		b, err := os.ReadFile(filepath.Join(c.options.Dir, host, "daemon.log"))
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, prefix+"-"+host+".log"), b, 0o644)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// Close ends everything.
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
