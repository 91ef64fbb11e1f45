package move

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// If one of the destination's LANs is dead, connecting must give up on it quickly. Otherwise it would delay every move,
// and the drain of a host once for each guest.
func TestDeadLANDelaysDialBriefly(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer l.Close()
	live, dead := l.Addr().String(), unresponsive(t)
	began := time.Now()
	d, err := dialAll([]string{dead, live}, 2)
	took := time.Since(began)
	must(t, err)
	for _, c := range d.conns {
		c.Close()
	}
	if len(d.conns) != 2 || !slices.Equal(d.reached, []string{live}) || len(d.unreached) != 1 ||
		!errors.Is(d.unreached[0], errOtherLANFaster) {
		t.Errorf("%d connections over %v, without %v; want 2 over %s, without %s", len(d.conns), d.reached, d.unreached,
			live, dead)
	}
	if took < otherLANTimeout { // errOtherLANFaster shows that it did not wait for reachTimeout
		t.Errorf("dialAll() took %v; want %v, the time for two SYNs", took, otherLANTimeout)
	}
}

// An address counts as reached even if only one of several connections to it succeeds.
func TestOneConnectionReachesAddress(t *testing.T) {
	address := acceptsOnce(t)
	d, err := dialAll([]string{address}, 2)
	must(t, err)
	for _, c := range d.conns {
		c.Close()
	}
	if len(d.conns) != 1 || !slices.Equal(d.reached, []string{address}) || len(d.unreached) > 0 {
		t.Errorf("%d connections over %v, without %v; want 1, over %s", len(d.conns), d.reached, d.unreached, address)
	}
}

// unresponsive returns an address that neither accepts nor refuses connections, because its backlog is full.
func unresponsive(t *testing.T) string {
	t.Helper()
	address := acceptsOnce(t)
	c, err := net.Dial("tcp", address)
	must(t, err)
	t.Cleanup(func() { c.Close() })
	return address
}

// acceptsOnce returns an address that completes one connection, as Linux does with a backlog of 0, and ignores the
// rest.
func acceptsOnce(t *testing.T) string {
	t.Helper()
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	must(t, err)
	t.Cleanup(func() { unix.Close(fd) })
	must(t, unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	must(t, unix.Listen(fd, 0))
	is, err := unix.Getsockname(fd)
	must(t, err)
	return fmt.Sprintf("127.0.0.1:%d", is.(*unix.SockaddrInet4).Port)
}

func TestConnectionsUseLiveAddresses(t *testing.T) {
	listen := func() string {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		must(t, err)
		t.Cleanup(func() { l.Close() })
		return l.Addr().String()
	}
	a, b := listen(), listen()
	gone, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	dead := gone.Addr().String()
	gone.Close()
	for _, c := range []struct {
		name      string
		addresses []string
		n         int
		want      []string // peers; nil for an error
	}{
		{"both LANs", []string{a, b}, 2, []string{a, b}},
		{"three over two", []string{a, b}, 3, []string{a, b, a}},
		{"the first LAN is down", []string{dead, b}, 2, []string{b, b}},
		{"the second LAN is down", []string{a, dead}, 2, []string{a, a}},
		{"both are down", []string{dead, dead}, 2, nil},
		{"no address", nil, 2, nil},
	} {
		to, err := dialAll(c.addresses, c.n)
		var got []string
		for _, x := range to.conns {
			got = append(got, x.RemoteAddr().String())
			x.Close()
		}
		if strings.Join(got, " ") != strings.Join(c.want, " ") || (err == nil) != (c.want != nil) {
			t.Errorf("%s: %v, %v; want %v", c.name, got, err, c.want)
		}
	}
}
