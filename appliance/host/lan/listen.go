// Package lan accepts connections at a host's addresses, one for each LAN,
// whichever of them the host has just now, and dials those of other hosts.
//
// A cable that is out, a switch that still starts, or an address that IPv6 still
// checks for duplicates takes an address away from a host. A daemon that needed all
// of them to start would not start then, although the other LAN works.
package lan

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// retryEvery is how often a port that could not be opened is tried again, and how
	// often the machine's addresses are compared with the wanted ones.
	retryEvery = time.Second
	// acceptPause follows a failure to accept, as when the process has too many files open.
	acceptPause = 50 * time.Millisecond
	// peerTimeout ends a connection whose peer acknowledges nothing for that long.
	peerTimeout = 15 * time.Second
)

// Listener is a net.Listener at several addresses.
type Listener struct {
	ports    []*port
	accepted chan net.Conn
	log      *slog.Logger
	stop     chan struct{}
	closing  sync.Once
	running  sync.WaitGroup
}

// Listen accepts connections at each address ("ip:port", with a zone where the address
// is link-local), as soon as the machine has that address, until Close. What cannot be
// used is written to the log and tried again without end. An error means that an
// address cannot be parsed, or that there is none.
func Listen(addresses []string, log *slog.Logger) (*Listener, error) {
	if len(addresses) == 0 {
		return nil, errors.New("listen: no address is given")
	}
	l := &Listener{accepted: make(chan net.Conn), log: log, stop: make(chan struct{})}
	for _, a := range addresses {
		at, err := netip.ParseAddrPort(a)
		if err != nil {
			return nil, fmt.Errorf("listen at %q: %w", a, err)
		}
		l.ports = append(l.ports, &port{at: at, log: log.With("address", a), present: true})
	}
	for _, p := range l.ports {
		p.open() // at once, so that a caller who dials next is answered
		l.running.Go(func() { l.serve(p) })
	}
	l.running.Go(l.watch)
	return l, nil
}

// Accept returns the next connection, whichever address it came to.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.accepted:
		return c, nil
	case <-l.stop:
		return nil, &net.OpError{Op: "accept", Net: "tcp", Addr: l.Addr(), Err: net.ErrClosed}
	}
}

// Addr is the first address.
func (l *Listener) Addr() net.Addr { return l.Addrs()[0] }

// Addrs are all addresses, in the order of Listen. Port 0 is replaced by the port that
// the kernel chose.
func (l *Listener) Addrs() (list []net.Addr) {
	for _, p := range l.ports {
		list = append(list, p.addr())
	}
	return list
}

// Close stops listening. Accepted connections live on.
func (l *Listener) Close() error {
	l.closing.Do(func() {
		close(l.stop)
		for _, p := range l.ports {
			p.close()
		}
		l.running.Wait()
	})
	return nil
}

func (l *Listener) ended() bool {
	select {
	case <-l.stop:
		return true
	default:
		return false
	}
}

// pause tells whether Close has ended it.
func (l *Listener) pause(d time.Duration) (ended bool) {
	select {
	case <-l.stop:
		return true
	case <-time.After(d):
		return false
	}
}

// serve accepts at one port, and opens it again whenever it is closed.
func (l *Listener) serve(p *port) {
	for !l.ended() {
		socket := p.socket()
		if socket == nil {
			if l.pause(retryEvery) {
				return
			}
			p.open()
			continue
		}
		conn, err := socket.Accept()
		switch {
		case err == nil:
			l.hand(conn)
		case errors.Is(err, net.ErrClosed):
			p.forget(socket)
		default:
			p.say("connections cannot be accepted", err)
			l.pause(acceptPause) // as after Close: the loop ends then
		}
	}
	p.close() // opened while Close went on
}

func (l *Listener) hand(c net.Conn) {
	select {
	case l.accepted <- c:
	case <-l.stop:
		c.Close()
	}
}

// watch reports addresses that come and go. Ports stay open meanwhile: an address that
// comes back is served at once.
func (l *Listener) watch() {
	for {
		if all, err := net.InterfaceAddrs(); err == nil {
			for _, p := range l.ports {
				p.compare(all)
			}
		}
		if l.pause(retryEvery) {
			return
		}
	}
}

// port is one address.
type port struct {
	at  netip.AddrPort
	log *slog.Logger

	mu      sync.Mutex
	bound   *net.TCPListener // nil while it cannot be opened
	index   int              // of the zone's interface when it was opened
	said    string           // last failure in the log
	present bool             // the machine has the address; only watch uses it
}

func (p *port) socket() *net.TCPListener {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.bound
}

func (p *port) addr() net.Addr {
	if s := p.socket(); s != nil {
		return s.Addr()
	}
	return net.TCPAddrFromAddrPort(p.at)
}

func (p *port) open() {
	config := net.ListenConfig{Control: free, KeepAliveConfig: keepAlive}
	index := zoneIndex(p.at)
	socket, err := config.Listen(context.Background(), "tcp", byNumber(p.at, index))
	if err != nil {
		if errors.Is(err, syscall.EADDRINUSE) {
			err = fmt.Errorf("%w (does another daemon hold the port?)", err)
		}
		p.say("this address cannot be listened at; it is tried again every "+retryEvery.String(), err)
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.said != "" {
		p.log.Info("this address is listened at now")
	}
	p.bound, p.index, p.said = socket.(*net.TCPListener), index, ""
}

// free lets the socket take an address that the machine does not have yet (ip(7),
// IP_FREEBIND): the kernel accepts connections as soon as the address is there.
func free(network, _ string, raw syscall.RawConn) error {
	level, option := unix.SOL_IP, unix.IP_FREEBIND
	if network == "tcp6" {
		level, option = unix.SOL_IPV6, unix.IPV6_FREEBIND
	}
	return control(raw, func(fd int) error {
		return errors.Join(os.NewSyscallError("setsockopt FREEBIND", unix.SetsockoptInt(fd, level, option, 1)), tune(fd))
	})
}

// say writes a failure to the log, once until another one comes.
func (p *port) say(what string, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.said == err.Error() {
		return
	}
	p.said = err.Error()
	p.log.Warn(what, "error", err)
}

func (p *port) close() {
	if s := p.socket(); s != nil {
		_ = s.Close() // its reader sees it
	}
}

func (p *port) forget(socket *net.TCPListener) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.bound == socket {
		p.bound = nil
	}
}

// compare the address with all that the machine has.
func (p *port) compare(all []net.Addr) {
	if has := p.at.Addr().IsUnspecified() || contains(all, p.at.Addr()); has != p.present {
		p.present = has
		if has {
			p.log.Info("this machine has the address again: it is used")
		} else {
			p.log.Warn("this machine does not have the address: is its LAN up, and is the host's name right? It is used as soon as it is there")
		}
	}
	p.mu.Lock()
	stale := p.bound != nil && p.index != zoneIndex(p.at)
	p.mu.Unlock()
	if stale { // the interface was made anew, and the socket is tied to the old one
		p.close()
	}
}

func contains(all []net.Addr, a netip.Addr) bool {
	for _, has := range all {
		if n, ok := has.(*net.IPNet); ok && n.IP.Equal(a.WithZone("").AsSlice()) {
			return true
		}
	}
	return false
}

// zoneIndex is the number of the interface that a link-local address names, 0 for none.
func zoneIndex(at netip.AddrPort) int {
	if at.Addr().Zone() == "" {
		return 0
	}
	ifc, err := net.InterfaceByName(at.Addr().Zone())
	if err != nil {
		return 0
	}
	return ifc.Index
}

// byNumber is the address with its zone's interface by number: package net remembers
// the number of a name for a minute, also when the interface was made anew.
func byNumber(at netip.AddrPort, index int) string {
	if index == 0 {
		return at.String()
	}
	return netip.AddrPortFrom(at.Addr().WithZone(strconv.Itoa(index)), at.Port()).String()
}
