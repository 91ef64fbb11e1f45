package trunk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"bumpless/migrate/link"
)

// Acceptor takes the peer's connections, and the streams that the peer opens on them.
type Acceptor struct {
	cfg      *Config
	carry    func(*Stream)
	instance string
	lobby    lobby

	mu     sync.Mutex
	trunks map[string]*trunk
}

// Bounds of what a peer may make here at a time. Two trunks of one peer are one that was
// started again and what is left of the one before.
const (
	maxTrunks   = 4
	maxGreeting = 2 * MaxConnections
	// maxJoined connections of one trunk: all of them, and all again while the old ones are not
	// known to be broken.
	maxJoined = 2 * (MaxConnections + 1)
)

// NewAcceptor has carry called with each stream that the peer opens, in a goroutine of its own.
func NewAcceptor(cfg *Config, carry func(*Stream)) *Acceptor {
	return &Acceptor{cfg: cfg, carry: carry, instance: cmp.Or(cfg.Instance, randomName()), trunks: map[string]*trunk{}}
}

// Run accepts until ctx ends.
func (a *Acceptor) Run(ctx context.Context, l net.Listener) {
	var all sync.WaitGroup
	Accept(ctx, l, a.cfg.Log, func(raw *net.TCPConn) {
		a.lobby.enter(raw)
		all.Go(func() { a.serve(ctx, raw) })
	})
	a.mu.Lock()
	for _, t := range a.trunks {
		t.close(errors.New("the relay ends"))
	}
	a.mu.Unlock()
	all.Wait()
}

func (a *Acceptor) serve(ctx context.Context, raw *net.TCPConn) {
	defer raw.Close()
	t, c, index, err := a.greet(ctx, raw)
	if err != nil {
		partWithAWord(raw)
	}
	a.lobby.leave(raw)
	if err != nil {
		if say, more := a.lobby.failed(time.Now()); say && ctx.Err() == nil {
			a.cfg.Log.Warn("a connection is refused", "from", raw.RemoteAddr(), "reason", err, "more_before", more)
		}
		return
	}
	defer a.part(t)
	if err := t.serve(c, index); err != nil && ctx.Err() == nil {
		a.cfg.Log.Warn("a connection of the peer has ended", "from", raw.RemoteAddr(), "reason", err)
	}
}

// greet authenticates the peer, and finds the trunk that the connection belongs to.
func (a *Acceptor) greet(ctx context.Context, raw *net.TCPConn) (t *trunk, c link.Conn, index int, err error) {
	defer context.AfterFunc(ctx, func() { raw.Close() })()
	if err := raw.SetDeadline(time.Now().Add(greetWait)); err != nil {
		return nil, c, 0, err
	}
	meter := new(link.Meter)
	if c, err = link.Server(raw, a.cfg.TLS, a.cfg.PeerName, meter); err != nil {
		return nil, c, 0, err
	}
	if err = c.HandshakeContext(ctx); err != nil {
		return nil, c, 0, err
	}
	h, err := hear(c)
	if err == nil {
		t, err = a.admit(h)
	}
	answer := hello{Version: wireVersion, Instance: a.instance}
	if err != nil {
		answer.Refused = err.Error()
		_ = say(c, answer) // it may have gone
		return nil, c, 0, fmt.Errorf("read the greeting: %w", err)
	}
	if err = errors.Join(say(c, answer), raw.SetDeadline(time.Time{})); err != nil {
		a.part(t)
	}
	return t, c, h.Index, err
}

// partWithAWord has the other end read why it is refused: to close a connection with something
// unread resets it.
func partWithAWord(raw *net.TCPConn) {
	if raw.CloseWrite() == nil && raw.SetReadDeadline(time.Now().Add(time.Second)) == nil {
		_, _ = io.CopyN(io.Discard, raw, 2*maxControl)
	}
}

func (a *Acceptor) admit(h hello) (*trunk, error) {
	if h.Trunk == "" || len(h.Trunk) > 64 || h.Index < 0 || h.Index > MaxConnections {
		return nil, fmt.Errorf("a greeting with the trunk %.80q and the index %d", h.Trunk, h.Index)
	}
	return a.find(h.Trunk)
}

// find the trunk, or make it. It counts the connection.
func (a *Acceptor) find(name string) (*trunk, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	t := a.trunks[name]
	if t == nil {
		if len(a.trunks) >= maxTrunks {
			return nil, fmt.Errorf("the peer has %d trunks already: is its relay started again and again?", maxTrunks)
		}
		t = newTrunk(a.cfg, a.carry)
		a.trunks[name] = t
	}
	if n := t.connections(); n >= maxJoined {
		return nil, fmt.Errorf("the peer has %d connections already", n)
	}
	t.joined()
	return t, nil
}

// part with a connection. Without any the peer is given time to come back, if it has streams.
func (a *Acceptor) part(t *trunk) {
	t.parted(func() { a.drop(t, maxStreams) })
	a.drop(t, 0)
}

// drop a trunk that has no connection, and no more than so many streams.
func (a *Acceptor) drop(t *trunk, streams int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if t.connections() > 0 || t.count.Load() > streams {
		return
	}
	for name, one := range a.trunks {
		if one == t {
			delete(a.trunks, name)
		}
	}
	t.close(fmt.Errorf("the peer has not been heard for %v", giveUpAfter))
}

// Accept hands over each connection until ctx ends. A failure is not the end: a process that
// has no file descriptor left has some a moment later.
func Accept(ctx context.Context, l net.Listener, log interface{ Warn(string, ...any) }, take func(*net.TCPConn)) {
	defer context.AfterFunc(ctx, func() { l.Close() })()
	for ctx.Err() == nil {
		c, err := l.Accept()
		if err == nil {
			take(c.(*net.TCPConn))
			continue
		}
		if ctx.Err() == nil {
			log.Warn("cannot accept a connection; it is tried again", "address", l.Addr(), "reason", err)
			time.Sleep(firstWait)
		}
	}
}
