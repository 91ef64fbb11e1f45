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

// Times of an echo test: a round each echoPause, and echoWait for the last answers.
const (
	echoPause = 50 * time.Millisecond
	echoWait  = time.Second
)

// protocol is ICMP in one of its versions (RFC 792, RFC 4443).
type protocol struct {
	network       string
	number        int
	request       icmp.Type
	reply         icmp.Type
	headers       int // bytes of an echo request's headers, that of IP included
	level, option int // the socket option that forbids fragments
	value         int
}

var (
	icmp4 = protocol{"ip4:icmp", 1, ipv4.ICMPTypeEcho, ipv4.ICMPTypeEchoReply, 28, unix.IPPROTO_IP, unix.IP_MTU_DISCOVER, unix.IP_PMTUDISC_PROBE}
	icmp6 = protocol{"ip6:ipv6-icmp", 58, ipv6.ICMPTypeEchoRequest, ipv6.ICMPTypeEchoReply, 48, unix.IPPROTO_IPV6, unix.IPV6_MTU_DISCOVER, unix.IPV6_PMTUDISC_PROBE}
)

// echo sends ICMP echo requests that must not be fragmented, each of the sizes once in
// each round, and returns how many of each size were answered. A size is in bytes of
// the whole IP packet. The answer has the size of the request, so that both directions
// are tested.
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
	go func() { sent <- p.send(conn, target, id, sizes, rounds) }()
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
			m := icmp.Message{Type: p.request, Body: &icmp.Echo{ID: id, Seq: round*len(sizes) + i, Data: make([]byte, max(0, size-p.headers))}}
			b, err := m.Marshal(nil) // the kernel computes the checksum of ICMPv6
			if err != nil {
				return err
			}
			_, err = conn.WriteTo(b, &net.IPAddr{IP: to.AsSlice(), Zone: to.Zone()})
			if err != nil && !errors.Is(err, unix.EMSGSIZE) { // too long for the interface: not answered
				return fmt.Errorf("send to %s: %w", to, err)
			}
		}
		time.Sleep(echoPause)
	}
	return nil
}

// receive counts each answer once.
func (p protocol) receive(conn net.PacketConn, from netip.Addr, id, sizes, rounds int) ([]int, error) {
	answered, seen := make([]int, sizes), map[int]bool{}
	if err := conn.SetReadDeadline(time.Now().Add(time.Duration(rounds)*echoPause + echoWait)); err != nil {
		return nil, err
	}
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
			continue // a raw socket hears all of the host's ICMP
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
