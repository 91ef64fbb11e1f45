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
	"bumpless/migrate/listener"
)

// Acceptor accepts the peer's connections, and the streams that the peer opens on them.
type Acceptor struct {
	cfg      *Config
	carry    func(*Stream)
	instance string

	mu     sync.Mutex
	trunks map[string]*trunk
}

// Limits on the peer relay's connections, and on its trunks, each of which is the set of connections of one relay
// process. A peer has several trunks only after a restart, until the old ones expire.
const (
	maxTrunks = 4
	// maxJoined is the maximum number of connections from one peer relay process. It is twice the normal maximum,
	// because the peer may reconnect before this side has noticed that the old connections are broken.
	maxJoined = 2 * (MaxConnections + 1)
)

// NewAcceptor returns an Acceptor that calls carry in a new goroutine for each stream that the peer opens.
func NewAcceptor(cfg *Config, carry func(*Stream)) *Acceptor {
	return &Acceptor{cfg: cfg, carry: carry, instance: cmp.Or(cfg.Instance, randomName()), trunks: map[string]*trunk{}}
}

// Run accepts connections on l until ctx is done.
func (a *Acceptor) Run(ctx context.Context, l net.Listener) {
	defer context.AfterFunc(ctx, func() { l.Close() })()
	guard := listener.Guard{Report: func(r listener.Refusals) {
		a.cfg.Log.Warn("a connection is refused", "from", r.From, "reason", r.Reason, "count", r.Count)
	}}
	var serving sync.RWMutex // read-locked by each connection
	guard.Serve(l, func(conn net.Conn) (func(), error) {
		raw := listener.TCP(conn)
		c, h, err := a.greet(ctx, raw)
		if err != nil {
			lingerAfterRefusal(raw)
		}
		return func() {
			defer conn.Close()
			serving.RLock()
			defer serving.RUnlock()
			if err := a.serve(ctx, raw, c, h); err != nil && ctx.Err() == nil {
				a.cfg.Log.Warn("a connection of the peer has ended", "from", raw.RemoteAddr(), "reason", err)
			}
		}, err
	})
	a.mu.Lock()
	for _, t := range a.trunks {
		t.close(errors.New("the relay is shutting down"))
	}
	a.mu.Unlock()
	serving.Lock()
	defer serving.Unlock()
	a.cfg.Log.Debug("all connections of the peer have ended")
}

// greet authenticates the peer relay, and reads its HELLO.
func (a *Acceptor) greet(ctx context.Context, raw *net.TCPConn) (c link.Conn, h hello, err error) {
	if err := raw.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return c, h, err
	}
	if c, err = link.Server(raw, a.cfg.TLS, a.cfg.PeerName, new(link.Meter)); err != nil {
		return c, h, err
	}
	if err = c.HandshakeContext(ctx); err != nil {
		return c, h, err
	}
	if h, err = readHello(c); err != nil {
		return c, h, a.refuse(c, err)
	}
	return c, h, nil
}

// refuse sends the peer the reason why its HELLO is refused, and returns that reason.
func (a *Acceptor) refuse(c link.Conn, reason error) error {
	_ = writeHello(c, hello{Version: wireVersion, Instance: a.instance, Refused: reason.Error()}) // it may have gone
	return fmt.Errorf("refuse the peer's HELLO: %w", reason)
}

// serve adds a connection to the set of connections (trunk) that its HELLO names, and returns when it has ended.
func (a *Acceptor) serve(ctx context.Context, raw *net.TCPConn, c link.Conn, h hello) error {
	t, err := a.admit(h)
	if err != nil {
		defer lingerAfterRefusal(raw)
		return a.refuse(c, err)
	}
	defer a.leave(t)
	err = errors.Join(ctx.Err(), writeHello(c, hello{Version: wireVersion, Instance: a.instance}),
		raw.SetDeadline(time.Time{}))
	if err != nil {
		return err
	}
	return t.serve(c, h.Index)
}

// lingerAfterRefusal gives the peer time to read why it was refused. Closing a connection with unread data would reset
// it, and the peer would lose the reason.
func lingerAfterRefusal(raw *net.TCPConn) {
	if raw.CloseWrite() == nil && raw.SetReadDeadline(time.Now().Add(time.Second)) == nil {
		_, _ = io.CopyN(io.Discard, raw, 2*maxControl)
	}
}

func (a *Acceptor) admit(h hello) (*trunk, error) {
	if h.Trunk == "" || len(h.Trunk) > 64 || h.Index < 0 || h.Index > MaxConnections {
		return nil, fmt.Errorf("invalid HELLO with the trunk name %.80q and the index %d", h.Trunk, h.Index)
	}
	return a.find(h.Trunk)
}

// find returns the named trunk, which it creates if necessary, and adds one to its connection count.
func (a *Acceptor) find(name string) (*trunk, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	t := a.trunks[name]
	if t == nil {
		if len(a.trunks) >= maxTrunks {
			return nil, fmt.Errorf("the peer has %d trunks already; check whether its relay keeps restarting",
				maxTrunks)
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

// leave removes a closed connection from its trunk, which is the set of connections from one peer relay. A trunk that
// has lost all its connections is discarded at once if it carries no streams. Otherwise the peer gets giveUpAfter to
// reconnect.
func (a *Acceptor) leave(t *trunk) {
	t.parted(func() { a.drop(t, maxStreams) })
	a.drop(t, 0)
}

// drop closes the trunk if it has no connections and at most the given number of streams.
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
	t.close(fmt.Errorf("the peer has been disconnected for %v", giveUpAfter))
}

// Accept passes each connection on l to take until ctx is done. It retries after errors, because they are usually
// temporary, such as running out of file descriptors.
func Accept(ctx context.Context, l net.Listener, log interface{ Warn(string, ...any) }, take func(*net.TCPConn)) {
	defer context.AfterFunc(ctx, func() { l.Close() })()
	for ctx.Err() == nil {
		c, err := l.Accept()
		if err == nil {
			take(c.(*net.TCPConn))
			continue
		}
		if ctx.Err() == nil {
			log.Warn("cannot accept a connection; retrying", "address", l.Addr(), "reason", err)
			time.Sleep(minRetryDelay)
		}
	}
}
