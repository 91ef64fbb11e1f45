package doctor

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"
)

// An echo test sends one round every echoInterval, and then waits echoTimeout for the last replies.
const (
	echoInterval = 50 * time.Millisecond
	echoTimeout  = time.Second
)

// protocol holds the parameters of ICMP (RFC 792) or ICMPv6 (RFC 4443).
type protocol struct {
	network       string
	number        int
	request       icmp.Type
	reply         icmp.Type
	headers       int // size of the IP and ICMP headers of an echo request, in bytes
	level, option int // the socket option that forbids fragments
	value         int
}

var (
	icmp4 = protocol{"ip4:icmp", 1, ipv4.ICMPTypeEcho, ipv4.ICMPTypeEchoReply, 28, unix.IPPROTO_IP,
		unix.IP_MTU_DISCOVER, unix.IP_PMTUDISC_PROBE}
	icmp6 = protocol{"ip6:ipv6-icmp", 58, ipv6.ICMPTypeEchoRequest, ipv6.ICMPTypeEchoReply, 48, unix.IPPROTO_IPV6,
		unix.IPV6_MTU_DISCOVER, unix.IPV6_PMTUDISC_PROBE}
)

// echo sends ICMP echo requests with fragmentation forbidden, one of each size in each round. It returns the number of
// replies for each size. Sizes are in bytes and include the IP header. A reply has the size of its request, so both
// directions are tested.
func echo(ctx context.Context, from, to string, sizes []int, rounds int) ([]int, error) {
	source, err := netip.ParseAddr(from)
	if err != nil {
		return nil, err
	}
	target, err := netip.ParseAddr(to)
	if err != nil {
		return nil, err
	}
	p := icmp4
	if source.Is6() {
		p = icmp6
	}
	conn, err := p.open(ctx, from)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	id := 1 + rand.IntN(0xffff)
	sent := make(chan error, 1)
	go func() {
		err := p.send(conn, target, id, sizes, rounds)
		// The time counts from the last request, which a busy host sends late.
		sent <- errors.Join(err, conn.SetReadDeadline(time.Now().Add(echoTimeout)))
	}()
	answered, err := p.receive(conn, target, id, len(sizes), rounds)
	return answered, errors.Join(err, <-sent)
}

func (p protocol) open(ctx context.Context, from string) (net.PacketConn, error) {
	config := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) error {
		var set error
		err := raw.Control(func(fd uintptr) { set = unix.SetsockoptInt(int(fd), p.level, p.option, p.value) })
		return errors.Join(err, set)
	}}
	conn, err := config.ListenPacket(ctx, p.network, from)
	if err != nil {
		return nil, fmt.Errorf("send ICMP echo requests from %s: %w", from, err)
	}
	return conn, nil
}

func (p protocol) send(conn net.PacketConn, to netip.Addr, id int, sizes []int, rounds int) error {
	for round := range rounds {
		for i, size := range sizes {
			m := icmp.Message{
				Type: p.request,
				Body: &icmp.Echo{ID: id, Seq: round*len(sizes) + i, Data: make([]byte, max(0, size-p.headers))},
			}
			b, err := m.Marshal(nil) // the kernel computes the checksum of ICMPv6
			if err != nil {
				return err
			}
			_, err = conn.WriteTo(b, &net.IPAddr{IP: to.AsSlice(), Zone: to.Zone()})
			if err != nil && !errors.Is(err, unix.EMSGSIZE) { // a packet above the interface's MTU counts as lost
				return fmt.Errorf("send to %s: %w", to, err)
			}
		}
		time.Sleep(echoInterval)
	}
	return nil
}

// receive returns the number of replies for each size until the deadline of conn. It ignores duplicate replies.
func (p protocol) receive(conn net.PacketConn, from netip.Addr, id, sizes, rounds int) ([]int, error) {
	answered, seen := make([]int, sizes), map[int]bool{}
	packet := make([]byte, 1<<16)
	for len(seen) < sizes*rounds {
		n, peer, err := conn.ReadFrom(packet)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return answered, nil
		}
		if err != nil {
			return nil, err
		}
		m, err := icmp.ParseMessage(p.number, packet[:n])
		if err != nil || m.Type != p.reply || !peer.(*net.IPAddr).IP.Equal(from.AsSlice()) {
			continue // a raw socket receives all ICMP packets of the host
		}
		e, ok := m.Body.(*icmp.Echo)
		if !ok || e.ID != id || e.Seq >= sizes*rounds || seen[e.Seq] {
			continue
		}
		seen[e.Seq] = true
		answered[e.Seq%sizes]++
	}
	return answered, nil
}
