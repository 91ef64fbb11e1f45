package bridge

import (
	"net"
	"slices"
	"testing"
	"time"

	"github.com/google/nftables"

	"bumpless/iec61850/ether"
	"bumpless/iec61850/goose"
	"bumpless/iec61850/sv"
)

var own, listed, partner = ether.Addr{2, 0, 0, 0, 0, 1}, ether.Addr{2, 0, 0, 0, 0, 2}, ether.Addr{2, 0, 0, 0, 0, 3}

var tag = ether.VLAN{Present: true, Priority: 4}

const etherTypeIP = 0x0800

// filteredPort is a guest's port on a bridge. A veth pair replaces the tap.
type filteredPort struct {
	t          *testing.T
	filters    Filters
	guest, bus *ether.Conn
}

func newFilteredPort(t *testing.T) *filteredPort {
	newBridge(t)
	ip(t, `link add port0 type veth peer name guest0
		link set port0 addrgenmode none master br0 up
		link set guest0 addrgenmode none
		link set guest0 up`)
	forwards(t, "port0")
	p := &filteredPort{t: t}
	var err error
	if p.guest, err = ether.Open("guest0"); err == nil {
		p.bus, err = ether.Open("bus0", goose.EtherType, sv.EtherType, etherTypeRARP, etherTypeHSR)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		p.guest.Close()
		p.bus.Close()
		ip(t, "link del port0")
		if err := p.filters.Sweep(nil); err != nil || len(tables(t)) != 0 {
			t.Errorf("Sweep() = %v, and leaves %d tables", err, len(tables(t)))
		}
	})
	return p
}

func tables(t *testing.T) []*nftables.Table {
	list, err := new(nftables.Conn).ListTablesOfFamily(nftables.TableFamilyNetdev)
	if err != nil {
		t.Fatal(err)
	}
	return list
}

func (p *filteredPort) apply(l Limits) Dropped {
	p.t.Helper()
	tap, err := net.InterfaceByName("port0")
	if err != nil {
		p.t.Fatal(err)
	}
	dropped, err := p.filters.Apply(*tap, l)
	if err != nil {
		p.t.Fatal(err)
	}
	return dropped
}

// passes sends n copies of a frame, and returns how many reach the bus. An announcement from the guest's own address
// follows them and marks their end.
func (p *filteredPort) passes(n int, f ether.Frame) (passed int) {
	p.t.Helper()
	f.Dst, f.Payload = ether.Addr{1, 0x0c, 0xcd, 1, 0, 1}, append(f.Payload, make([]byte, 46)...)
	end := ether.Frame{Dst: ether.Addr{1, 0x0c, 0xcd, 1, 0, 2}, Src: own, EtherType: etherTypeRARP, Payload: f.Payload}
	for _, f := range append(slices.Repeat([]ether.Frame{f}, n), end) {
		if err := p.guest.Send(f); err != nil {
			p.t.Fatal(err)
		}
	}
	for ; ; passed++ {
		got, err := p.bus.Receive(time.Now().Add(10 * time.Second))
		if err != nil {
			p.t.Fatal(err)
		}
		if got.Dst == end.Dst {
			return passed
		}
	}
}

func TestFilterDropsForeignSources(t *testing.T) {
	p := newFilteredPort(t)
	plain := Limits{Sources: []ether.Addr{own, listed}, FramesPerS: 1000}
	ring, open := plain, plain
	ring.ForwardsHSR, open.AnySource = true, true
	for _, tt := range []struct {
		name   string
		limits Limits
		frame  ether.Frame
		want   int
	}{
		{"its own GOOSE", plain, ether.Frame{Src: own, EtherType: goose.EtherType}, 1},
		{"the announcement after a move", plain, ether.Frame{Src: own, EtherType: etherTypeRARP}, 1},
		{"a listed address", plain, ether.Frame{Src: listed, EtherType: sv.EtherType}, 1},
		{"the partner's address", plain, ether.Frame{Src: partner, EtherType: goose.EtherType}, 0},
		{"the partner's address, tagged", plain, ether.Frame{Src: partner, VLAN: tag, EtherType: goose.EtherType}, 0},
		{"HSR with one port", plain, ether.Frame{Src: partner, EtherType: etherTypeHSR}, 0},
		{"HSR in a ring", ring, ether.Frame{Src: partner, EtherType: etherTypeHSR}, 1},
		{"HSR in a ring, tagged", ring, ether.Frame{Src: partner, VLAN: tag, EtherType: etherTypeHSR}, 1},
		{"GOOSE in a ring", ring, ether.Frame{Src: partner, EtherType: goose.EtherType}, 0},
		{"any address", open, ether.Frame{Src: partner, EtherType: goose.EtherType}, 1},
	} {
		p.apply(tt.limits)
		got := p.passes(1, tt.frame)
		d := p.apply(tt.limits)
		if got != tt.want || d.Foreign != uint64(1-tt.want) || d.Excess != 0 ||
			slices.Contains(d.From, partner) != (tt.want == 0) {
			t.Errorf("%s: %d frames pass, and Apply() = %+v; want %d", tt.name, got, d, tt.want)
		}
	}

	p.apply(plain)
	for i := range byte(3 * maxSenders) { // more addresses than the filter remembers
		if p.passes(1, ether.Frame{Src: ether.Addr{2, 1, 0, 0, 0, i}, EtherType: goose.EtherType}) != 0 {
			t.Errorf("foreign address %d passes", i)
		}
	}
	conn := new(nftables.Conn)
	conn.FlushRuleset()
	if err := conn.Flush(); err != nil {
		t.Fatal(err)
	}
	if p.apply(plain); p.passes(1, ether.Frame{Src: partner, EtherType: goose.EtherType}) != 0 {
		t.Error("Apply does not restore a filter that was removed")
	}
}

func TestFloodDisplacesNoTrip(t *testing.T) {
	p := newFilteredPort(t)
	const rate, flood = 100, 5000
	l := Limits{Sources: []ether.Addr{own}, FramesPerS: rate}
	p.apply(l)
	began := time.Now()
	for range flood {
		f := ether.Frame{Dst: partner, Src: own, EtherType: etherTypeIP, Payload: make([]byte, 46)}
		if err := p.guest.Send(f); err != nil {
			t.Fatal(err)
		}
	}
	allowed := rate + 1 + rate*time.Since(began).Seconds()
	if d := p.apply(l); d.Excess == 0 || float64(flood-d.Excess) > allowed {
		t.Errorf("Apply() = %+v after %d frames; want at most %.0f to pass", d, flood, allowed)
	}
	const burst = rate * 8 / 10
	for _, etherType := range ownRateTypes {
		hsr := []byte{0, 52, 0, 1, byte(etherType >> 8), byte(etherType)}
		for _, f := range []ether.Frame{{EtherType: etherType}, {EtherType: etherTypeHSR, Payload: hsr}} {
			f.Src, f.VLAN = own, tag
			if got := p.passes(burst, f); got != burst {
				t.Errorf("%d of %d frames like %+v pass", got, burst, f)
			}
		}
	}
	if d := p.apply(l); d.Excess != 0 {
		t.Errorf("Apply() = %+v; want no further drops", d)
	}
}
