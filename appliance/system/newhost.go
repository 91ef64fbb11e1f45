package system

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"time"

	"bumpless/appliance/cli/console"
	"bumpless/appliance/config"
	"bumpless/appliance/flows/setup"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/host/discover"
)

// newHost is the setup.Machine of an appliance, for one run of `site create` or `site join`.
type newHost struct {
	m     *machine
	out   io.Writer
	words []string // the command line
	// ask and askSecret put a question to the user. askSecret is nil if the join resumes after a reboot.
	ask, askSecret func(context.Context, string) (string, error)
	release        string // the release that the machine claims to run

	answers map[string]string // by topicOf
	flags   console.SetupFlags
	softdog bool
}

// Assigns implements setup.Machine.
func (*newHost) Assigns() bool { return true }

// HowToWipe implements setup.Machine.
func (*newHost) HowToWipe(string, config.Local) string {
	return "run `factory-reset yes` at its console"
}

// linkTimeout is how long a port that was down may take to negotiate its link.
const linkTimeout = 5 * time.Second

// raisePorts brings all ports up, and waits until the ports that were down have a link or linkTimeout has passed.
func raisePorts(ctx context.Context) (err error) {
	raised := false
	for _, p := range physicalPorts() {
		if p.Flags&net.FlagUp == 0 {
			raised, err = true, errors.Join(err, command("", "ip", "link", "set", "dev", p.Name, "up"))
		}
	}
	noLink := func(p net.Interface) bool { return p.Flags&net.FlagRunning == 0 }
	for end := time.Now().Add(linkTimeout); raised && time.Now().Before(end) && clock.Pause(ctx, time.Second/4); {
		raised = slices.ContainsFunc(physicalPorts(), noLink)
	}
	return err
}

// Observe implements setup.Machine. It finds the ports behind which the site's hosts answer, and free addresses there.
func (n *newHost) Observe(ctx context.Context, peers discover.Peers) (discover.Facts, error) {
	if err := raisePorts(ctx); err != nil {
		n.m.log.Warn("cannot bring up a port, so it shows no link", "error", err)
	}
	f, err := discover.Observe(discover.ListenTime)
	if err != nil {
		return f, err
	}
	addresses := peers.All()
	for _, list := range [][]netip.Addr{peers.LanA, peers.LanB, peers.Management} {
		if len(list) > 0 {
			addresses = append(addresses, discover.Following(slices.MaxFunc(list, netip.Addr.Compare))...)
		}
	}
	f.Probe(addresses)
	for i := range f.Ports { // Reach may have borrowed the address of a host that is off
		f.Ports[i].Addresses = slices.DeleteFunc(f.Ports[i].Addresses,
			func(a netip.Prefix) bool { return slices.Contains(peers.All(), a.Addr()) })
	}
	switch { // an appliance has no host name of its own
	case draft().Name != "":
		f.Hostname = draft().Name
	case n.flags.Witness:
		f.Hostname = "witness"
	case len(peers.LanA) > 0:
		f.Hostname = "host-b"
	default:
		f.Hostname = "host-a"
	}
	return f, ctx.Err()
}

// Reach implements setup.Machine. It gives the port behind which the server answers a free address until Prepare.
func (n *newHost) Reach(ctx context.Context, server netip.Addr, lanA string) error {
	if err := flushAddresses(); err != nil {
		return err
	}
	peers := discover.Peers{LanA: []netip.Addr{server}}
	facts, err := n.Observe(ctx, peers)
	if err != nil {
		return err
	}
	a := discover.Propose(facts, discover.Options{Peers: peers, Assign: true}).LanA
	if lanA != "" {
		if a, err = setup.ParseAttachment(facts, lanA, a, true); err != nil {
			return fmt.Errorf("--lan-a: %w", err)
		}
	}
	if !a.Address.IsValid() {
		return fmt.Errorf("the server at %s answers on no port: check the cable of LAN A, "+
			"or add --lan-a PORT=ADDRESS/BITS", server)
	}
	args := []string{"address", "replace", a.Address.String(), "dev", a.Port}
	if a.Address.Addr().Is6() {
		args = append(args, "nodad") // otherwise the address is unusable for the first second
	}
	return command("", "ip", args...)
}

// flushAddresses removes the addresses that Reach has assigned. Only a machine without a site may call it.
func flushAddresses() (err error) {
	for _, p := range physicalPorts() {
		err = errors.Join(err, command("", "ip", "address", "flush", "dev", p.Name, "scope", "global"))
	}
	return err
}

// LoadSoftdog implements setup.Machine. Prepare stores the choice.
func (n *newHost) LoadSoftdog(context.Context) (path string, err error) {
	if err := loadSoftdog(); err != nil {
		return "", err
	}
	for _, w := range discover.Watchdogs() {
		if w.Software {
			n.softdog = true
			return w.Path, nil
		}
	}
	return "", errors.New("softdog is loaded, but has no device")
}

func loadSoftdog() error { return command("", "modprobe", "softdog") }

// Prepare implements setup.Machine.
func (n *newHost) Prepare(_ context.Context, host config.Host, ports discover.Proposal) error {
	c, err := configFor(draft(), host, ports, physicalPorts())
	if err != nil {
		return err
	}
	c.Softdog = n.softdog
	return errors.Join(flushAddresses(), writeConfig(configFile, c))
}

// configFor returns the machine file of a host. c has what the user has entered with the single commands, such as
// `bus`. It applies if no ports were chosen, and adds the second port of a PRP pair.
func configFor(c machineConfig, host config.Host, p discover.Proposal, all []net.Interface) (machineConfig, error) {
	c.Name = host.Name
	if p.LanA.Port == "" {
		if c.LanA.MAC == "" {
			return c, errors.New("the site file names no ports: set them first with `lan-a`, `lan-b` and `bus`")
		}
		return c, c.check()
	}
	mac := func(name string) string {
		if i := slices.IndexFunc(all, func(p net.Interface) bool { return p.Name == name }); i >= 0 {
			return all[i].HardwareAddr.String()
		}
		return ""
	}
	on := func(a discover.Attachment) port {
		if a.Port == "" {
			return port{}
		}
		return port{mac(a.Port), a.Address.String()}
	}
	c.LanA, c.LanB, c.Management = on(p.LanA), on(p.LanB), on(p.Management)
	if c.Management == c.LanA || c.Management == c.LanB {
		c.Management = port{}
	}
	if host.BusBridge != "" {
		if chosen := mac(p.Bus.Port); chosen != "" && chosen != c.Bus.MAC && chosen != c.Bus.MACB {
			c.Bus = bus{port: port{MAC: chosen}}
		}
		c.Bus.Bridge = host.BusBridge
	}
	if a, err := netip.ParseAddr(host.BusAddress); err == nil { // most hosts have none
		c.Bus.Address = netip.PrefixFrom(a, p.LanA.Address.Bits()).String()
	}
	macs := slices.DeleteFunc([]string{c.LanA.MAC, c.LanB.MAC, c.Management.MAC, c.Bus.MAC, c.Bus.MACB},
		func(mac string) bool { return mac == "" })
	if slices.Sort(macs); len(slices.Compact(slices.Clone(macs))) < len(macs) {
		return c, errors.New("each network of an appliance needs its own port: repeat the command with other ports")
	}
	return c, c.check()
}

// Start implements setup.Machine. The console keeps its session, so that the command can finish.
func (n *newHost) Start(context.Context, string, string) error {
	if n.askSecret != nil { // the output of a resumed join goes to the log
		if err := showRecoveryKeyOnce(n.out); err != nil {
			return err
		}
	}
	if !n.m.daemonWanted.Load() {
		n.m.restartDaemon()
	}
	return nil
}
