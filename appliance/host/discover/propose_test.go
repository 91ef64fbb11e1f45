package discover

import (
	"fmt"
	"net/netip"
	"reflect"
	"strings"
	"testing"

	"bumpless/appliance/host/bridge"
)

// machine returns facts with one port for each description: a name, followed by addresses and keywords.
func machine(ports ...string) (f Facts) {
	for _, text := range ports {
		words := strings.Fields(text)
		p := Port{Name: words[0], Link: true}
		for _, w := range words[1:] {
			switch {
			case w == "down":
				p.Link = false
			case w == "default":
				p.DefaultRoute = true
			case w == "goose":
				p.Streams = true
			case w == "bridge":
				p.Uplinks = []string{"uplink"}
			case w == "fast":
				p.SpeedMbitPerS = 10000
			case strings.Contains(w, "/"):
				p.Addresses = append(p.Addresses, netip.MustParsePrefix(w))
			default:
				p.Neighbours = append(p.Neighbours, netip.MustParseAddr(w))
			}
		}
		f.Ports = append(f.Ports, p)
	}
	return f
}

func addresses(list ...string) (all []netip.Addr) {
	for _, a := range list {
		all = append(all, netip.MustParseAddr(a))
	}
	return all
}

func networks(p Proposal) string {
	text := fmt.Sprintf("A%v B%v M%v bus%v", p.LanA, p.LanB, p.Management, p.Bus)
	return strings.NewReplacer("{ ", "{", "  invalid Prefix", "", " invalid Prefix", "", "invalid Prefix", "").Replace(text)
}

func TestProposeNetworks(t *testing.T) {
	site := Peers{LanA: addresses("10.9.0.1"), LanB: addresses("10.2.0.1"), Management: addresses("192.168.0.1")}
	for _, c := range []struct {
		name  string
		facts Facts
		o     Options
		want  string
	}{
		{"no ports", machine(), Options{}, "A{} B{} M{} bus{}"},
		{"one port", machine("e0 10.0.0.5/24 default"), Options{}, "A{e0 10.0.0.5/24} B{} M{e0 10.0.0.5/24} bus{}"},
		{
			"the default route is management, and GOOSE marks the bus",
			machine("e0 10.0.0.5/24 default", "e1 10.2.0.1/24", "e2 10.1.0.1/24", "e3", "e4 goose"), Options{},
			"A{e2 10.1.0.1/24} B{e1 10.2.0.1/24} M{e0 10.0.0.5/24} bus{br-bus e4}",
		},
		{
			"fast ports are the LANs, and a port with a link is the bus",
			machine("e0 10.0.0.5/24", "e1 10.1.0.1/24 fast", "e2 10.2.0.1/24 fast", "e3 down", "e4"), Options{},
			"A{e1 10.1.0.1/24} B{e2 10.2.0.1/24} M{e0 10.0.0.5/24} bus{br-bus e4}",
		},
		{
			"a bridge is reused with its address",
			machine("br-bus bridge 10.0.3.1/24", "e0 10.1.0.1/24", "e1"), Options{},
			"A{e0 10.1.0.1/24} B{} M{} bus{br-bus  10.0.3.1/24}",
		},
		{
			"a bridge that carries the default route is not the bus",
			machine("vmbr0 bridge 10.0.0.5/24 default", "e1"), Options{},
			"A{vmbr0 10.0.0.5/24} B{} M{vmbr0 10.0.0.5/24} bus{br-bus e1}",
		},
		{
			"a port with an address never joins a new bridge, and the bus is no LAN",
			machine("e0 10.0.0.5/24 goose", "e1 10.1.0.1/24"), Options{}, "A{e1 10.1.0.1/24} B{} M{} bus{}",
		},
		{
			"the subnets of the other hosts decide",
			machine("e0 10.2.0.2/24 default", "e1 172.16.0.2/24 10.9.0.2/24", "e2 192.168.0.2/24", "e3"),
			Options{Peers: site}, "A{e1 10.9.0.2/24} B{e0 10.2.0.2/24} M{e2 192.168.0.2/24} bus{br-bus e3}",
		},
		{
			"a joiner gets no LAN that the site lacks",
			machine("e0 10.9.0.2/24", "e1 10.3.0.2/24"), Options{Peers: Peers{LanA: site.LanA, Management: site.LanA}},
			"A{e0 10.9.0.2/24} B{} M{e0 10.9.0.2/24} bus{}",
		},
		{
			"a witness takes no port for the bus without a sign",
			machine("e0 10.9.0.3/24", "e1"), Options{Witness: true, Peers: site}, "A{e0 10.9.0.3/24} B{} M{} bus{}",
		},
		{
			"the first appliance", machine("e0 goose", "e1", "e2", "e3"), Options{Assign: true},
			"A{e1 10.1.0.1/24} B{e2 10.2.0.1/24} M{} bus{br-bus e0}",
		},
		{
			"an appliance with two ports", machine("e0", "e1"), Options{Assign: true},
			"A{e0 10.1.0.1/24} B{} M{} bus{br-bus e1}",
		},
		{
			"a joining appliance takes free addresses where the others answer",
			machine("e0", "e1 10.2.0.1", "e2 10.9.0.1 10.9.0.2"), Options{Assign: true, Peers: site},
			"A{e2 10.9.0.3/24} B{e1 10.2.0.2/24} M{} bus{br-bus e0}",
		},
	} {
		if got := networks(Propose(c.facts, c.o)); got != c.want {
			t.Errorf("%s: Propose() = %s; want %s", c.name, got, c.want)
		}
	}
}

func TestProposeNeverChoosesSoftdog(t *testing.T) {
	soft, hard := Watchdog{Path: "/dev/watchdog", Software: true}, Watchdog{Path: "/dev/watchdog1"}
	if got := Propose(Facts{Watchdogs: []Watchdog{soft}}, Options{}).Watchdog; got != (Watchdog{}) {
		t.Errorf("Propose() = %v; want no watchdog", got)
	}
	if got := Propose(Facts{Watchdogs: []Watchdog{soft, hard}}, Options{}).Watchdog; got != hard {
		t.Errorf("Propose() = %v; want %v", got, hard)
	}
}

func TestProposeNameMemoryAndAccelerator(t *testing.T) {
	for total, want := range map[int]int{1000: 192, 4096: 2048, 32768: 19072} {
		got := Propose(Facts{Hostname: "Host-A.example.org", MemoryMiB: total, KVM: true}, Options{})
		if want := (Proposal{Name: "host-a", MemoryForGuestsMiB: want, Accel: "kvm"}); got != want {
			t.Errorf("Propose(%d MiB) = %+v; want %+v", total, got, want)
		}
	}
	if got := Propose(Facts{}, Options{}).Accel; got != "tcg" {
		t.Errorf("Propose() without KVM = %s; want tcg", got)
	}
}

func TestFollowingSkipsTheNetworkAndBroadcastAddresses(t *testing.T) {
	got, want := Following(netip.MustParseAddr("10.0.0.253"))[:2], addresses("10.0.0.254", "10.0.0.1")
	if !reflect.DeepEqual(got, want) {
		t.Errorf("Following() = %v; want %v", got, want)
	}
}

func TestAPortThatIsDownDoesNotSeemToLackItsCable(t *testing.T) {
	got := portsOf([]bridge.Interface{{Name: "e0", Ethernet: true, Down: true}})[0].String()
	if !strings.HasSuffix(got, "link unknown") {
		t.Errorf("String() = %q; want an unknown link", got)
	}
}

func TestPortsLeadOutOfTheMachine(t *testing.T) {
	got := portsOf([]bridge.Interface{
		{Name: "lo"}, {Name: "e0", Ethernet: true}, {Name: "e1", Ethernet: true, Master: "br0"},
		{Name: "br0", Ethernet: true, Kind: "bridge"}, {Name: "tap0", Ethernet: true, Kind: "tun", Master: "br0"},
		{Name: "empty", Ethernet: true, Kind: "bridge"}, {Name: "docker0", Ethernet: true, Kind: "bridge"},
		{Name: "veth1", Ethernet: true, Kind: "veth", Master: "docker0"},
	})
	if want := []Port{{Name: "e0"}, {Name: "br0", Uplinks: []string{"e1"}}}; !reflect.DeepEqual(got, want) {
		t.Errorf("portsOf() = %v; want %v", got, want)
	}
}

func FuzzARPSender(f *testing.F) {
	f.Add(append(arpHeader[:6:6], make([]byte, 22)...))
	f.Fuzz(func(t *testing.T, packet []byte) {
		if a := arpSender(packet); a.IsValid() && len(packet) < 28 {
			t.Errorf("arpSender(%x) = %v; want no address", packet, a)
		}
	})
}
