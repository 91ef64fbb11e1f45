package discover

import (
	"bytes"
	"net/netip"
	"slices"
	"sync"
	"time"

	"bumpless/iec61850/ether"
)

const (
	arpType = 0x0806
	// Probe asks probeRounds times, and waits probeWait for the answers each time.
	probeRounds, probeWait = 3, 300 * time.Millisecond
)

// arpHeader starts an ARP packet for IPv4 over Ethernet (RFC 826).
var arpHeader = []byte{0, 1, 8, 0, 6, 4}

// Probe finds out which of the IPv4 addresses are in use behind each port, and adds them to the port's Neighbours. It
// sends ARP probes (RFC 5227), which need no address and change no neighbour's cache. It sends nothing to a port that
// receives frames of the station bus.
func (f *Facts) Probe(addresses []netip.Addr) {
	addresses = slices.DeleteFunc(slices.Clone(addresses), func(a netip.Addr) bool { return !a.Is4() })
	var probes sync.WaitGroup
	for i := range f.Ports {
		if p := &f.Ports[i]; p.Link && !p.Streams && len(addresses) > 0 {
			probes.Go(func() { p.probe(addresses) })
		}
	}
	probes.Wait()
}

func (p *Port) probe(addresses []netip.Addr) {
	conn, err := ether.Open(p.Name, arpType)
	if err != nil {
		return // the port then has no neighbours, and the user must name it
	}
	defer conn.Close()
	own, everyone := conn.Address(), ether.Addr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	for range probeRounds {
		for _, a := range addresses {
			request := slices.Concat(arpHeader, []byte{0, 1}, own[:], make([]byte, 4+6), a.AsSlice())
			// The next round repeats a request that was not sent.
			_ = conn.Send(ether.Frame{Dst: everyone, Src: own, EtherType: arpType, Payload: request})
		}
		for deadline := time.Now().Add(probeWait); time.Now().Before(deadline); {
			frame, err := conn.Receive(deadline)
			if err != nil {
				break
			}
			if a := arpSender(frame.Payload); slices.Contains(addresses, a) && !slices.Contains(p.Neighbours, a) {
				p.Neighbours = append(p.Neighbours, a)
			}
		}
	}
}

// arpSender returns the sender's address of an ARP packet, or the zero value for any other bytes.
func arpSender(packet []byte) netip.Addr {
	const size, sender = 28, 14
	if len(packet) < size || !bytes.HasPrefix(packet, arpHeader) {
		return netip.Addr{}
	}
	return netip.AddrFrom4([4]byte(packet[sender:]))
}
