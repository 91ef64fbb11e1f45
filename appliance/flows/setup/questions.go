package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/host/discover"
)

const (
	// maxAttempts is how often a question is asked before the command gives up.
	maxAttempts = 5
	// none is the answer that leaves a network out.
	none = "none"
)

// question passes an answer to accept: the value of the flag, or else the user's answer, or else the proposal. It asks
// again if accept rejects the user's answer.
func (s Setup) question(ctx context.Context, text, flag, given, proposal string, accept func(string) error) error {
	if given != "" || s.Ask == nil {
		answer := cmp.Or(given, proposal)
		if answer == "" {
			return api.Misuse("%s: nothing can be proposed; pass %s", text, flag)
		}
		if err := accept(answer); err != nil {
			return api.Misuse("%s: %v; pass another value with %s", text, err, flag)
		}
		s.Printf("%s: %s\n", text, answer)
		return nil
	}
	if proposal != "" {
		text += " [" + proposal + "]"
	}
	for attempt := 1; ; attempt++ {
		answer, err := s.Ask(ctx, text+": ")
		if err != nil {
			return err
		}
		if err = accept(cmp.Or(answer, proposal)); err == nil {
			return nil
		} else if attempt == maxAttempts {
			return api.Misuse("%v; nothing was changed", err)
		}
		s.Printf("%v\n", err)
	}
}

// chooseHost returns the settings of a new host. They come from the host's entry in defaults, or else from questions.
// taken lists the names that other machines have.
func (s Setup) chooseHost(
	ctx context.Context, role string, defaults *config.Site, peers discover.Peers, taken []string,
) (h config.Host, p discover.Proposal, err error) {
	if defaults != nil && slices.Contains(defaults.HostNames(), s.Name) {
		if h, _ = defaults.Host(s.Name); h.Role != role {
			err = api.Misuse("host %s is a %s in %s; want a %s", h.Name, h.Role, s.DefaultsFile, role)
		}
		return h, p, err
	}
	facts, p, err := s.propose(ctx, role, peers)
	if err != nil {
		return h, p, err
	}
	h = config.Blank().Hosts[0]
	h.Role = role
	if slices.Contains(taken, p.Name) { // Debian's installer proposes the same name on every machine
		p.Name = ""
	}
	err = s.question(ctx, "Name of this host", "--name", s.Name, p.Name, func(answer string) error {
		if slices.Contains(taken, answer) {
			return fmt.Errorf("the site already has a host %[1]s; to replace it, get a token from "+
				"`bumpless host token --replace %[1]s`", answer)
		}
		h.Name, p.Name = answer, answer
		return config.HostName(answer)
	})
	if err != nil {
		return h, p, err
	}
	for _, n := range s.networks(&h, &p) {
		if err := s.chooseNetwork(ctx, facts, n); err != nil {
			return h, p, err
		}
	}
	if role == config.Server {
		err = s.chooseServer(ctx, facts, &h, &p)
	}
	return h, p, err
}

// propose shows the machine's ports, and returns its facts and the default answers.
func (s Setup) propose(ctx context.Context, role string, peers discover.Peers) (discover.Facts, discover.Proposal, error) {
	facts, err := s.Machine.Observe(ctx, peers)
	if err != nil {
		return facts, discover.Proposal{}, err
	}
	s.Printf("Network ports:\n")
	for _, port := range facts.Ports {
		s.Printf("  %s\n", port)
	}
	o := discover.Options{Witness: role == config.Witness, Peers: peers, Assign: s.Machine.Assigns()}
	return facts, discover.Propose(facts, o), nil
}

// network is the question about one of a host's networks.
type network struct {
	title, flag, given string
	required           bool
	address            *string
	attachment         *discover.Attachment
	differsFrom        *string // the host's address in LAN A, if this network must have another address
}

func (s Setup) networks(h *config.Host, p *discover.Proposal) []network {
	return []network{
		{"LAN A", "--lan-a", s.LanA, true, &h.LanA, &p.LanA, nil},
		{"LAN B", "--lan-b", s.LanB, false, &h.LanB, &p.LanB, &h.LanA},
		{"Management network", "--management", s.Management, false, &h.Management.Address, &p.Management, nil},
	}
}

// chooseNetwork asks for the port and the address in one network. If n.address is set, no other address is accepted.
func (s Setup) chooseNetwork(ctx context.Context, facts discover.Facts, n network) error {
	proposal, fixed := "", *n.address
	if a := *n.attachment; a.Port != "" && a.Address.IsValid() {
		proposal = a.Port + "=" + a.Address.String()
	} else if !n.required {
		proposal = none
	}
	return s.question(ctx, n.title, n.flag, n.given, proposal, func(answer string) error {
		if answer == none && !n.required && fixed == "" {
			*n.attachment = discover.Attachment{}
			return nil
		}
		a, err := ParseAttachment(facts, answer, *n.attachment, s.Machine.Assigns())
		if err != nil {
			return err
		}
		if n.differsFrom != nil && *n.differsFrom == a.Address.Addr().String() {
			return fmt.Errorf("the address %s is used by LAN A", *n.differsFrom)
		}
		if fixed != "" && a.Address.Addr().String() != fixed {
			return fmt.Errorf("the host has the address %s in this network", fixed)
		}
		*n.attachment, *n.address = a, a.Address.Addr().String()
		return nil
	})
}

// ParseAttachment parses PORT, ADDRESS[/BITS] or PORT=ADDRESS[/BITS]. It takes the missing part from the machine, or
// from the proposal if the machine's addresses are assigned.
func ParseAttachment(
	facts discover.Facts, answer string, proposal discover.Attachment, assigns bool,
) (a discover.Attachment, err error) {
	name, text, both := strings.Cut(answer, "=")
	if _, isPort := facts.Port(name); !both && !isPort {
		name, text = "", name
	}
	if address, err := netip.ParseAddr(text); err == nil {
		a.Address = netip.PrefixFrom(address, address.BitLen()*3/4)
	} else if a.Address, err = netip.ParsePrefix(text); err != nil && (text != "" || name == "") {
		return a, fmt.Errorf("%.60q: want a port, an IP address, or PORT=ADDRESS/BITS", answer)
	}
	if _, isPort := facts.Port(name); name != "" && !isPort {
		return a, fmt.Errorf("this machine has no port %.60q", name)
	}
	for _, port := range facts.Ports {
		for _, has := range port.Addresses {
			if (name == "" || name == port.Name) && (text == "" || has.Addr() == a.Address.Addr()) {
				return discover.Attachment{Port: port.Name, Address: has}, nil
			}
		}
	}
	if !assigns {
		return a, fmt.Errorf("%.60q: this machine has no such address; configure it in the operating system first", answer)
	}
	a = discover.Attachment{Port: cmp.Or(name, proposal.Port), Address: cmp.Or(a.Address, proposal.Address)}
	if a.Port == "" || !a.Address.IsValid() {
		return a, errors.New("want PORT=ADDRESS/BITS")
	}
	return a, nil
}

// chooseServer asks for the settings that only a server has.
func (s Setup) chooseServer(ctx context.Context, facts discover.Facts, h *config.Host, p *discover.Proposal) error {
	if err := s.chooseBus(ctx, facts, p); err != nil {
		return err
	}
	if h.BusBridge = p.Bus.Bridge; !s.Machine.Assigns() { // an appliance creates its bridge itself
		h.BusPort = p.Bus.Port
	}
	given := ""
	if s.MemoryMiB != 0 {
		given = strconv.Itoa(s.MemoryMiB)
	}
	err := s.question(ctx, "Memory for guests in MiB", "--memory-mib", given, strconv.Itoa(p.MemoryForGuestsMiB),
		func(answer string) (err error) {
			if h.MemoryForGuestsMiB, err = strconv.Atoi(answer); err != nil || h.MemoryForGuestsMiB > facts.MemoryMiB {
				return fmt.Errorf("want a whole number of at most %d", facts.MemoryMiB)
			}
			return nil
		})
	if err != nil {
		return err
	}
	return s.chooseWatchdog(ctx, facts, h, p)
}

func (s Setup) chooseBus(ctx context.Context, facts discover.Facts, p *discover.Proposal) error {
	return s.question(ctx, "Port or bridge of the station bus", "--bus", s.Bus, cmp.Or(p.Bus.Port, p.Bus.Bridge),
		func(answer string) error {
			port, known := facts.Port(answer)
			switch {
			case !known:
				return fmt.Errorf("this machine has no port %.60q", answer)
			case !port.IsBridge() && slices.Contains([]string{p.LanA.Port, p.LanB.Port, p.Management.Port}, answer):
				return fmt.Errorf("port %s is in another network, and the station bus needs its own port", answer)
			case !port.IsBridge() && len(port.Addresses) > 0 && !s.Machine.Assigns():
				return fmt.Errorf("port %s has an address, which would stop working in the bridge: remove it first", answer)
			}
			p.Bus = discover.BusOn(port)
			return nil
		})
}

const softdogWarning = "This machine has no hardware watchdog. The kernel's softdog can replace it in a trial, but it " +
	"does not reset a host whose kernel hangs, so a guest could then run twice.\n"

func (s Setup) chooseWatchdog(ctx context.Context, facts discover.Facts, h *config.Host, p *discover.Proposal) error {
	h.Watchdog.Kind = config.WatchdogDevice
	if !s.Softdog && cmp.Or(s.Watchdog, p.Watchdog.Path) != "" {
		return s.question(ctx, "Watchdog", "--watchdog", s.Watchdog, p.Watchdog.Path, func(answer string) error {
			known := slices.ContainsFunc(facts.Watchdogs, func(w discover.Watchdog) bool { return w.Path == answer })
			if !known && (answer != "/dev/watchdog" || len(facts.Watchdogs) == 0) {
				return fmt.Errorf("this machine has no watchdog %.60q", answer)
			}
			h.Watchdog.Path = answer
			return nil
		})
	}
	s.Printf("%s", softdogWarning)
	agreed := s.Softdog
	if !agreed && s.Ask != nil {
		answer, err := s.Ask(ctx, "Use softdog? [y/N]: ")
		if err != nil {
			return err
		}
		agreed = strings.EqualFold(answer, "y") || strings.EqualFold(answer, "yes")
	}
	if !agreed {
		return api.Refusef("missing-prerequisite", "a server needs a watchdog: load its driver, or pass --softdog")
	}
	var err error
	if !s.DryRun {
		h.Watchdog.Path, err = s.Machine.LoadSoftdog(ctx)
	}
	return err
}

// portsFor returns the ports of a host whose settings the site has already. A machine with its own addresses must have
// the host's addresses.
func (s Setup) portsFor(ctx context.Context, h config.Host, peers discover.Peers) (discover.Proposal, error) {
	if !s.Machine.Assigns() {
		s.Ask = nil // there is no choice
	}
	facts, p, err := s.propose(ctx, h.Role, peers)
	if err != nil {
		return p, err
	}
	p.Name = h.Name
	for _, n := range s.networks(&h, &p) {
		address, err := netip.ParseAddr(*n.address)
		if err != nil { // the host is not in this network
			*n.attachment = discover.Attachment{}
			continue
		}
		n.attachment.Address = netip.PrefixFrom(address, cmp.Or(max(0, n.attachment.Address.Bits()), address.BitLen()*3/4))
		if !s.Machine.Assigns() {
			if *n.attachment, err = ParseAttachment(facts, *n.address, *n.attachment, false); err != nil {
				return p, api.Refusef("missing-prerequisite",
					"this machine needs the addresses of host %s: %v", h.Name, err)
			}
		} else if err := s.chooseNetwork(ctx, facts, n); err != nil {
			return p, err
		}
	}
	if h.Role == config.Server && s.Machine.Assigns() {
		err = s.chooseBus(ctx, facts, &p)
	}
	if err == nil && s.Softdog && !s.DryRun {
		_, err = s.Machine.LoadSoftdog(ctx)
	}
	return p, err
}
