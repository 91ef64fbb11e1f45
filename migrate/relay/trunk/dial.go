package trunk

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/migrate/link"
)

// Timeouts and retry delays for the connections between the relays.
const (
	handshakeTimeout = 10 * time.Second
	minRetryDelay    = 100 * time.Millisecond // doubles with each failed attempt
	maxRetryDelay    = 3 * time.Second
	// ackTimeout is how long data may stay unacknowledged before TCP closes the connection. The data are then resent
	// on another connection.
	ackTimeout = 5 * time.Second
)

// Dialer maintains the outgoing connections to the peer, and opens streams on them.
type Dialer struct {
	cfg *Config
	t   *trunk

	mu          sync.Mutex
	instance    string
	plainCC     bool // the warning that BBR congestion control is not available has been logged
	connectErrs connectErrors
}

// NewDialer returns a Dialer. It does not connect until Run is called.
func NewDialer(cfg *Config) *Dialer { return &Dialer{cfg: cfg, t: newTrunk(cfg, nil)} }

// Run maintains the connections until ctx is done. Connection 0 carries control frames, and the others carry data.
func (d *Dialer) Run(ctx context.Context) {
	var all sync.WaitGroup
	for index := range d.cfg.Connections + 1 {
		all.Go(func() { d.keep(ctx, index) })
	}
	if d.cfg.RateMbitPerS > 0 {
		all.Go(func() { runPacer(ctx, d.cfg, d.t) })
	}
	<-ctx.Done()
	d.t.close(errors.New("the relay is shutting down"))
	all.Wait()
}

// Open opens a stream to a target at the peer's site.
func (d *Dialer) Open(to Target) (*Stream, error) {
	s, err := d.t.open(to)
	if why := d.ConnectError(); err != nil && why != "" {
		err = fmt.Errorf("%w (%s)", err, why)
	}
	return s, err
}

// Connections returns the number of open connections, including the control connection.
func (d *Dialer) Connections() int { return d.t.connections() }

// RoundTrip returns the round-trip time of the control connection.
func (d *Dialer) RoundTrip() time.Duration { return d.t.roundTrip() }

func (d *Dialer) keep(ctx context.Context, index int) {
	for wait := minRetryDelay; ctx.Err() == nil; wait = min(2*wait, maxRetryDelay) {
		c, err := d.connect(ctx, index)
		if err == nil {
			began := time.Now()
			d.t.joined()
			d.markConnected()
			err = d.t.serve(c, index)
			d.t.parted(d.lost)
			if time.Since(began) > maxRetryDelay {
				wait = minRetryDelay
			}
		}
		if ctx.Err() != nil {
			return
		}
		d.report(err)
		select {
		case <-time.After(wait):
		case <-ctx.Done():
		}
	}
}

func (d *Dialer) lost() {
	d.t.resetAll(fmt.Errorf("the peer %s has been unreachable for %v", d.cfg.Peer, giveUpAfter))
}

// connect opens one connection and exchanges HELLO with the peer.
func (d *Dialer) connect(ctx context.Context, index int) (link.Conn, error) {
	dialler := net.Dialer{Timeout: handshakeTimeout}
	raw, err := dialler.DialContext(ctx, "tcp", d.cfg.Peer)
	if err != nil {
		return link.Conn{}, err
	}
	d.tune(raw.(*net.TCPConn))
	c, err := link.Client(raw.(*net.TCPConn), d.cfg.TLS, d.cfg.PeerName, &d.t.meter)
	if err == nil {
		err = d.greet(ctx, c, index)
	}
	if err != nil {
		return link.Conn{}, errors.Join(err, raw.Close())
	}
	return c, nil
}

func (d *Dialer) greet(ctx context.Context, c link.Conn, index int) error {
	defer context.AfterFunc(ctx, c.Cut)()
	if err := c.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return err
	}
	if err := c.HandshakeContext(ctx); err != nil {
		return err
	}
	answer, err := exchange(c, hello{Version: wireVersion, Trunk: d.t.name, Index: index})
	if err != nil {
		return fmt.Errorf("exchange HELLO with the peer: %w", err)
	}
	switch {
	case answer.Refused != "":
		return fmt.Errorf("%s refuses this relay: %.200s", d.cfg.Peer, answer.Refused)
	case answer.Instance == d.cfg.Instance && answer.Instance != "":
		return fmt.Errorf("--peer %s is this relay itself; pass the address of the relay at the other site", d.cfg.Peer)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.instance != "" && d.instance != answer.Instance {
		d.t.resetAll(errors.New("the peer's relay has restarted"))
	}
	d.instance = answer.Instance
	return c.SetDeadline(time.Time{})
}

// tune sets the socket options that must be in place before data are sent. It selects BBR, which keeps its rate under
// packet loss. The kernel's default, cubic, drops to a few Mbit/s.
func (d *Dialer) tune(c *net.TCPConn) {
	raw, err := c.SyscallConn()
	if err != nil {
		return
	}
	var bbr error
	_ = raw.Control(func(fd uintptr) {
		bbr = unix.SetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION, "bbr")
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(ackTimeout.Milliseconds()))
	})
	d.mu.Lock()
	defer d.mu.Unlock()
	if bbr != nil && !d.plainCC {
		d.plainCC = true
		d.cfg.Log.Warn("BBR congestion control is not available, so packet loss will slow migrations down; "+
			"run `modprobe tcp_bbr` as root", "reason", bbr)
	}
}
