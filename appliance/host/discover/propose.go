package discover

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
)

// Peers lists the addresses of a site's other hosts by network. It is empty for the first host.
type Peers struct{ LanA, LanB, Bus, Management []netip.Addr }

// All returns the addresses in all networks.
func (p Peers) All() []netip.Addr { return slices.Concat(p.LanA, p.LanB, p.Bus, p.Management) }

// Options describes the host for which Propose makes a proposal.
type Options struct {
	Witness bool
	Peers   Peers
	// Assign is true if Bumpless assigns the addresses of the ports, as on an appliance. Otherwise a proposal has only
	// addresses that the machine already has.
	Assign bool
}

// Proposal holds the proposed settings of a host. A zero value means that the machine has nothing suitable.
type Proposal struct {
	Name string
	// Management equals LanA or LanB on a machine without a separate port.
	LanA, LanB, Management Attachment
	Bus                    Bus
	// Watchdog is a hardware watchdog. Softdog is never proposed, because the user must choose it.
	Watchdog           Watchdog
	MemoryForGuestsMiB int
	Accel              string // kvm or tcg
}

// Attachment is a port with its address in a network.
type Attachment struct {
	Port    string
	Address netip.Prefix
}

// Bus is the connection to the station bus.
type Bus struct {
	Bridge string
	// Port is the port for which the bridge must be created. It is "" if the bridge exists.
	Port string
	// Address is the address of an existing bridge, if it has one.
	Address netip.Prefix
}

// DefaultBridge is the name of a station bus bridge that Bumpless creates.
const DefaultBridge = "br-bus"

// Propose returns the most likely settings of the machine. It decides by the strongest evidence first: the subnets and
// the answers of the site's other hosts, frames of the station bus, the default route, and last the ports' sequence.
func Propose(f Facts, o Options) Proposal {
	p := Proposal{Accel: "tcg"}
	p.Name, _, _ = strings.Cut(strings.ToLower(f.Hostname), ".")
	if f.KVM {
		p.Accel = "kvm"
	}
	if !o.Witness {
		p.MemoryForGuestsMiB = guestMemoryMiB(f.MemoryMiB)
		if i := slices.IndexFunc(f.Watchdogs, func(w Watchdog) bool { return !w.Software }); i >= 0 {
			p.Watchdog = f.Watchdogs[i]
		}
	}

	free := pool(slices.Clone(f.Ports))
	slices.SortStableFunc(free, func(a, b Port) int { return cmp.Compare(rank(b.Link), rank(a.Link)) })
	p.LanA, p.LanB = free.near(o.Peers.LanA, o), free.near(o.Peers.LanB, o)
	if p.Management = free.near(o.Peers.Management, o); p.Management.Port == "" {
		for _, lan := range []Attachment{p.LanA, p.LanB} {
			if slices.ContainsFunc(o.Peers.Management, lan.Address.Contains) {
				p.Management = lan
			}
		}
	}
	p.Bus = free.evidentBus(o.Peers.Bus)
	switch {
	case len(o.Peers.LanA) > 0: // a port that reaches no other host is in no LAN of this site
	case o.Assign:
		p.LanA = free.assign(netip.MustParsePrefix("10.1.0.1/24"))
		if len(free) > 1 || p.Bus.Bridge != "" || o.Witness { // a server needs the station bus more than LAN B
			p.LanB = free.assign(netip.MustParsePrefix("10.2.0.1/24"))
		}
	default:
		p.LanA, p.LanB, p.Management = free.byAddress()
	}
	if p.Bus.Bridge == "" && !o.Witness {
		if port, ok := free.take(func(p Port) bool { return len(p.Addresses) == 0 }); ok {
			p.Bus = BusOn(port)
		}
	}
	return p
}

// guestMemoryMiB leaves an eighth of the memory, and at least 1 GiB, for the host. Guests get two thirds of the rest,
// because a move needs a cache of half of the guest's memory. A machine that is too small for that rule gives a
// quarter.
func guestMemoryMiB(total int) int {
	const step = 64
	return max((total-max(1024, total/8))*2/3, total/4) / step * step
}

// BusOn returns the connection to the station bus through a port or an existing bridge.
func BusOn(p Port) Bus {
	if !p.IsBridge() {
		return Bus{Bridge: DefaultBridge, Port: p.Name}
	}
	return Bus{Bridge: p.Name, Address: p.attachment().Address}
}

// attachment returns the port with its first address, if it has one.
func (p Port) attachment() Attachment {
	if len(p.Addresses) == 0 {
		return Attachment{Port: p.Name}
	}
	return Attachment{p.Name, p.Addresses[0]}
}

func rank(b bool) int {
	if b {
		return 1
	}
	return 0
}

// pool holds the ports that have no role yet.
type pool []Port

// take removes and returns the first port that matches.
func (free *pool) take(match func(Port) bool) (Port, bool) {
	i := slices.IndexFunc(*free, match)
	if i < 0 {
		return Port{}, false
	}
	p := (*free)[i]
	*free = slices.Delete(*free, i, i+1)
	return p, true
}

// near takes the port that is in the network of the peers.
func (free *pool) near(peers []netip.Addr, o Options) Attachment {
	var address netip.Prefix
	if p, ok := free.take(func(p Port) bool {
		i := slices.IndexFunc(p.Addresses, func(a netip.Prefix) bool { return slices.ContainsFunc(peers, a.Contains) })
		if i >= 0 {
			address = p.Addresses[i]
		}
		return i >= 0
	}); ok {
		return Attachment{p.Name, address}
	}
	p, ok := free.take(func(p Port) bool {
		return o.Assign && slices.ContainsFunc(peers, func(a netip.Addr) bool { return slices.Contains(p.Neighbours, a) })
	})
	if !ok {
		return Attachment{}
	}
	for _, a := range Following(slices.MaxFunc(peers, netip.Addr.Compare)) {
		if !slices.Contains(p.Neighbours, a) && !slices.Contains(o.Peers.All(), a) {
			return Attachment{p.Name, netip.PrefixFrom(a, assumedBits)}
		}
	}
	return Attachment{Port: p.Name}
}

// assumedBits is the prefix length of a proposed address. The configuration has no prefix lengths.
const assumedBits = 24

// Following returns the addresses that Propose may give to a neighbour of an IPv4 address, best first. Probe them, so
// that Propose skips the addresses in use.
func Following(a netip.Addr) (list []netip.Addr) {
	const most = 16
	if !a.Is4() {
		return nil
	}
	for b := a.As4(); len(list) < most; {
		b[3] = b[3]%254 + 1
		list = append(list, netip.AddrFrom4(b))
	}
	return list
}

// evidentBus takes the port that shows a sign of the station bus. A port with an address is left alone unless it is a
// bridge, because its address would stop working in a new bridge.
func (free *pool) evidentBus(peers []netip.Addr) Bus {
	for _, sign := range []func(Port) bool{
		func(p Port) bool {
			return p.IsBridge() && slices.ContainsFunc(peers, p.attachment().Address.Contains)
		},
		func(p Port) bool { return p.IsBridge() && p.Name == DefaultBridge },
		func(p Port) bool { return p.Streams && (p.IsBridge() || len(p.Addresses) == 0) },
		func(p Port) bool { return p.IsBridge() && len(p.Addresses) == 0 },
	} {
		if p, ok := free.take(sign); ok {
			return BusOn(p)
		}
	}
	return Bus{}
}

// assign takes the next port, and gives it the address unless it has one.
func (free *pool) assign(address netip.Prefix) Attachment {
	p, ok := free.take(func(Port) bool { return true })
	if !ok {
		return Attachment{}
	}
	return Attachment{p.Name, cmp.Or(p.attachment().Address, address)}
}

// byAddress takes the LANs and the management network from the ports that have an address. The fastest ports become the
// LANs, which carry the moves. The port with the default route is a LAN only if there are too few others.
func (free *pool) byAddress() (lanA, lanB, management Attachment) {
	var ports []Port
	for range len(*free) {
		if p, ok := free.take(func(p Port) bool { return len(p.Addresses) > 0 && !p.Streams }); ok {
			ports = append(ports, p)
		}
	}
	slices.SortStableFunc(ports, func(a, b Port) int {
		return cmp.Or(cmp.Compare(rank(a.DefaultRoute), rank(b.DefaultRoute)), cmp.Compare(rank(b.Link), rank(a.Link)),
			cmp.Compare(b.SpeedMbitPerS, a.SpeedMbitPerS), a.Addresses[0].Addr().Compare(b.Addresses[0].Addr()))
	})
	var roles [3]Attachment
	for i, p := range ports[:min(len(ports), len(roles))] {
		roles[i] = p.attachment()
	}
	if i := slices.IndexFunc(ports, func(p Port) bool { return p.DefaultRoute }); i >= 0 {
		roles[2] = ports[i].attachment()
	}
	return roles[0], roles[1], roles[2]
}
