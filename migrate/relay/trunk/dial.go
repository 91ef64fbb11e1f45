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

// Times of a connection between the pair.
const (
	greetWait = 10 * time.Second
	firstWait = 100 * time.Millisecond // before another try
	longWait  = 3 * time.Second
	// pathWait is how long data may stay unacknowledged before TCP gives the connection up, and
	// its data goes over another one.
	pathWait = 5 * time.Second
)

// Dialer keeps this end's connections to the peer, and opens streams on them.
type Dialer struct {
	cfg *Config
	t   *trunk

	mu       sync.Mutex
	instance string
	plainCC  bool // the lack of BBR was logged
	trouble  trouble
}

// NewDialer makes one, without a connection yet.
func NewDialer(cfg *Config) *Dialer { return &Dialer{cfg: cfg, t: newTrunk(cfg, nil)} }

// Run keeps the connections until ctx ends: 0 for control, the others for data.
func (d *Dialer) Run(ctx context.Context) {
	var all sync.WaitGroup
	for index := range d.cfg.Connections + 1 {
		all.Go(func() { d.keep(ctx, index) })
	}
	if d.cfg.RateMbitPerS > 0 {
		all.Go(func() { runPacer(ctx, d.cfg, d.t) })
	}
	<-ctx.Done()
	d.t.close(errors.New("the relay ends"))
	all.Wait()
}

// Open begins a stream to a target beside the peer.
func (d *Dialer) Open(to Target) (*Stream, error) {
	s, err := d.t.open(to)
	if why := d.Trouble(); err != nil && why != "" {
		err = fmt.Errorf("%w (%s)", err, why)
	}
	return s, err
}

// Connections that there are now, that for control included.
func (d *Dialer) Connections() int { return d.t.connections() }

// RoundTrip of the control connection.
func (d *Dialer) RoundTrip() time.Duration { return d.t.roundTrip() }

func (d *Dialer) keep(ctx context.Context, index int) {
	for wait := firstWait; ctx.Err() == nil; wait = min(2*wait, longWait) {
		c, err := d.connect(ctx, index)
		if err == nil {
			began := time.Now()
			d.t.joined()
			d.well()
			err = d.t.serve(c, index)
			d.t.parted(d.lost)
			if time.Since(began) > longWait {
				wait = firstWait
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
	d.t.resetAll(fmt.Errorf("the peer %s has not been reached for %v", d.cfg.Peer, giveUpAfter))
}

// connect makes one connection and greets the peer.
func (d *Dialer) connect(ctx context.Context, index int) (link.Conn, error) {
	dialler := net.Dialer{Timeout: greetWait}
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
	if err := c.SetDeadline(time.Now().Add(greetWait)); err != nil {
		return err
	}
	if err := c.HandshakeContext(ctx); err != nil {
		return err
	}
	answer, err := exchange(c, hello{Version: wireVersion, Trunk: d.t.name, Index: index})
	if err != nil {
		return fmt.Errorf("greet the peer: %w", err)
	}
	switch {
	case answer.Refused != "":
		return fmt.Errorf("%s refuses this relay: %.200s", d.cfg.Peer, answer.Refused)
	case answer.Instance == d.cfg.Instance && answer.Instance != "":
		return fmt.Errorf("--peer %s is this relay itself: name the one at the other site", d.cfg.Peer)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.instance != "" && d.instance != answer.Instance {
		d.t.resetAll(errors.New("the peer's relay was started again"))
	}
	d.instance = answer.Instance
	return c.SetDeadline(time.Time{})
}

// tune sets what has to be there before the first data: BBR keeps its rate when segments are
// lost, where cubic, the kernel's default, falls to a few Mbit/s.
func (d *Dialer) tune(c *net.TCPConn) {
	raw, err := c.SyscallConn()
	if err != nil {
		return
	}
	var bbr error
	_ = raw.Control(func(fd uintptr) {
		bbr = unix.SetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION, "bbr")
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(pathWait.Milliseconds()))
	})
	d.mu.Lock()
	defer d.mu.Unlock()
	if bbr != nil && !d.plainCC {
		d.plainCC = true
		d.cfg.Log.Warn("this kernel does not give BBR congestion control: lost segments will slow migrations down; `modprobe tcp_bbr` as root", "reason", bbr)
	}
}
