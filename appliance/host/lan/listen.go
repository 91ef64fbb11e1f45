//go:build linux

package lan

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/host/clock"
	"bumpless/migrate/listener"
)

const (
	// retryInterval is the interval for retrying a port that could not be opened, and for checking which addresses the
	// host has.
	retryInterval = time.Second
	// acceptPause is the delay after Accept fails, for example because the process has too many open files.
	acceptPause = 50 * time.Millisecond
)

const unbound = "cannot bind this port to its interface; other networks can reach it"

// Listener is a net.Listener that accepts connections on several addresses.
type Listener struct {
	ports    []*port
	accepted chan net.Conn
	log      *slog.Logger
	stop     chan struct{}
	closing  sync.Once
	running  sync.WaitGroup
}

// Listen accepts connections on each address ("ip:port", with a zone if link-local) from when the host has that
// address until Close, and only through the interface that has it. It logs an address that cannot be used, and retries
// it forever. It returns an error only if the list is empty or an address cannot be parsed.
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
		p.open() // open synchronously, so that the caller can dial right after Listen returns
		l.running.Go(func() { l.serve(p) })
	}
	l.running.Go(l.watch)
	return l, nil
}

// Accept returns the next connection on any of the addresses.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.accepted:
		return c, nil
	case <-l.stop:
		return nil, &net.OpError{Op: "accept", Net: "tcp", Addr: l.Addr(), Err: net.ErrClosed}
	}
}

// Addr returns the first address that was passed to Listen.
func (l *Listener) Addr() net.Addr { return l.Addrs()[0] }

// Addrs returns all addresses, indexed as passed to Listen. Port 0 is replaced by the port that the kernel chose.
func (l *Listener) Addrs() (list []net.Addr) {
	for _, p := range l.ports {
		list = append(list, p.addr())
	}
	return list
}

// Close stops listening. Connections that were already accepted stay open.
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

// pause sleeps for d, and reports whether Close interrupted the sleep.
func (l *Listener) pause(d time.Duration) (ended bool) {
	select {
	case <-l.stop:
		return true
	case <-time.After(d):
		return false
	}
}

// serve accepts connections on one address, and reopens its socket whenever it is closed.
func (l *Listener) serve(p *port) {
	for !l.ended() {
		socket := p.socket()
		if socket == nil {
			if l.pause(retryInterval) {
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
			p.warn("cannot accept connections", err)
			l.pause(acceptPause) // if Close interrupts the pause, the loop condition ends the loop
		}
	}
	p.close() // the socket may have been reopened during Close
}

func (l *Listener) hand(c net.Conn) {
	select {
	case l.accepted <- c:
	case <-l.stop:
		c.Close()
	}
}

// watch logs addresses that appear and disappear. The sockets stay open, so an address that returns is served at once.
func (l *Listener) watch() {
	for {
		if all, err := hostAddresses.Get(); err == nil {
			for _, p := range l.ports {
				p.compare(all)
			}
		}
		if l.pause(time.Until(clock.NextTick(retryInterval))) {
			return
		}
	}
}

// port is the listening socket of one address.
type port struct {
	at  netip.AddrPort
	log *slog.Logger

	mu      sync.Mutex
	bound   *net.TCPListener // nil while the socket cannot be opened
	index   int              // index of the zone's interface when the socket was opened
	lastErr string           // the last failure that was logged
	present bool             // the host has the address; accessed only by watch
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
	config := net.ListenConfig{Control: freeBind, KeepAliveConfig: keepAlive}
	index := zoneIndex(p.at)
	socket, err := config.Listen(context.Background(), "tcp", byNumber(p.at, index))
	if err != nil {
		if errors.Is(err, syscall.EADDRINUSE) {
			err = fmt.Errorf("%w (does another daemon hold the port?)", err)
		}
		p.warn("cannot listen on this address; retrying every "+retryInterval.String(), err)
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lastErr != "" {
		p.log.Info("now listening on this address")
	}
	p.bound, p.index, p.lastErr = socket.(*net.TCPListener), index, ""
}

// freeBind prepares a listening TCP socket.
func freeBind(network, _ string, raw syscall.RawConn) error {
	return control(raw, func(fd int) error { return errors.Join(setFreeBind(fd, network), tune(fd)) })
}

// setFreeBind sets IP_FREEBIND (ip(7)), so that the socket can bind to an address that the host does not have yet. The
// kernel delivers traffic as soon as the address appears.
func setFreeBind(fd int, network string) error {
	level, option := unix.SOL_IP, unix.IP_FREEBIND
	if network == "tcp6" || network == "udp6" {
		level, option = unix.SOL_IPV6, unix.IPV6_FREEBIND
	}
	return os.NewSyscallError("setsockopt FREEBIND", unix.SetsockoptInt(fd, level, option, 1))
}

// warn logs a failure, unless it is the same as the previous failure.
func (p *port) warn(what string, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lastErr == err.Error() {
		return
	}
	p.lastErr = err.Error()
	p.log.Warn(what, "error", err)
}

func (p *port) close() {
	if s := p.socket(); s != nil {
		_ = s.Close() // serve notices the closed socket
	}
}

func (p *port) forget(socket *net.TCPListener) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.bound == socket {
		p.bound = nil
	}
}

// compare checks the port's address against all addresses of the host, binds the socket to the interface
// that has the address, and logs a change.
func (p *port) compare(all listener.Interfaces) {
	if s := p.socket(); s != nil {
		if err := all.Bind(s, p.at.Addr()); err != nil {
			p.warn(unbound, err)
		}
	}
	if has := p.at.Addr().IsUnspecified() || all[p.at.Addr().WithZone("").Unmap()] != 0; has != p.present {
		p.present = has
		if has {
			p.log.Info("this machine has the address again and accepts connections on it")
		} else {
			p.log.Warn("this machine does not have the address: " +
				"check that its LAN is up and the host name is correct; the address is used as soon as it appears")
		}
	}
	p.mu.Lock()
	stale := p.bound != nil && p.index != zoneIndex(p.at)
	p.mu.Unlock()
	if stale { // the interface was recreated, and the socket is still bound to the old one
		p.close()
	}
}

// zoneIndex returns the index of the interface named in a link-local address's zone, or 0 if there is none.
func zoneIndex(at netip.AddrPort) int {
	if at.Addr().Zone() == "" {
		return 0
	}
	return findInterface(func(i net.Interface) bool { return i.Name == at.Addr().Zone() }).Index
}
