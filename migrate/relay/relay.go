package relay

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"
	"time"

	"bumpless/migrate/link"
	"bumpless/migrate/relay/trunk"
)

// relay is one of the two relays that carry migrations between two sites.
type relay struct {
	o        *settings
	dialer   *trunk.Dialer
	acceptor *trunk.Acceptor
}

// Run runs a relay until ctx is done. If install is true, it adds the nftables rules of Options.Rules, and removes them
// before it returns.
func Run(ctx context.Context, o Options, install bool) error {
	s, err := o.check()
	if err != nil {
		return err
	}
	s.rule.wanted = install || len(s.forward) == 0
	if s.revoked, err = link.OpenRevocations(o.CRL, o.TLS.CA); err != nil {
		return err
	}
	if s.tls, err = o.TLS.LoadRevoking(s.revoked.Has); err != nil {
		return err
	}
	both := s.trunk()
	r := &relay{o: s, dialer: trunk.NewDialer(both)}
	r.acceptor = trunk.NewAcceptor(both, r.receive)
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var all sync.WaitGroup
	defer all.Wait()
	defer stop()
	if err := r.listen(ctx, &all); err != nil {
		return err
	}
	if s.Status != "" {
		if err := answerStatus(ctx, s.Status, r.status); err != nil {
			return err
		}
	}
	remove := func() error { return nil }
	if install {
		if remove, err = s.install(); err != nil {
			return err
		}
	}
	all.Go(func() { r.dialer.Run(ctx) })
	all.Go(func() { s.watchRevoked(ctx) })
	s.Log.Info("the relay runs", "peer", s.peer, "listen", s.Listen, "intercept", s.Intercept, "rules", install)
	<-ctx.Done()
	return remove()
}

// watchRevoked reloads the CRL periodically, and logs each new error once.
func (s *settings) watchRevoked(ctx context.Context) {
	ticker := time.NewTicker(10 * time.Second)
	defer ticker.Stop()
	for last := ""; ; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		text := ""
		if err := s.revoked.Refresh(); err != nil {
			text = err.Error()
		}
		if text != last && text != "" {
			s.Log.Warn("cannot reload the list of revoked certificates; the previous list stays in force",
				"reason", text)
		}
		last = text
	}
}

// listen opens the listeners for the peer, for redirected connections, and for the addresses of --forward.
func (r *relay) listen(ctx context.Context, all *sync.WaitGroup) error {
	peers, err := net.Listen("tcp", r.o.Listen)
	if err != nil {
		return fmt.Errorf("--listen: %w", explainInUse(err))
	}
	all.Go(func() { r.acceptor.Run(ctx, peers) })
	caught, err := r.o.interceptors(ctx)
	if err != nil {
		return err
	}
	for _, l := range caught {
		all.Go(func() { trunk.Accept(ctx, l, r.o.Log, func(c *net.TCPConn) { go r.intercepted(c) }) })
	}
	for _, f := range r.o.forward {
		l, err := (&net.ListenConfig{Control: setReceiveBuffer}).Listen(ctx, "tcp", f.listen)
		if err != nil {
			return fmt.Errorf("--forward: %w", err)
		}
		all.Go(func() { trunk.Accept(ctx, l, r.o.Log, func(c *net.TCPConn) { go r.send(c, f.target) }) })
	}
	return nil
}

// errNotRedirected rejects a direct connection to the intercept port. Forwarding it would connect a relay to itself.
var errNotRedirected = errors.New("the connection was made directly to the intercept port; " +
	"connect to the hypervisor's address, or use --forward")

func (r *relay) intercepted(c *net.TCPConn) {
	to, err := originalDestination(c)
	if err == nil && int(to.Port()) == r.o.Intercept {
		err = errNotRedirected
	}
	if err != nil {
		r.o.Log.Warn("a connection is refused", "from", c.RemoteAddr(), "reason", err)
		reset(c)
		return
	}
	r.send(c, to.String())
}

// explainInUse adds the likely cause to an "address in use" error.
func explainInUse(err error) error {
	if !errors.Is(err, syscall.EADDRINUSE) {
		return err
	}
	return fmt.Errorf("%w: is another relay running on this host? "+
		"Each relay needs its own --listen, --intercept and --status-socket", err)
}

func (r *relay) status() Status {
	s := Status{
		Peer:            r.o.peer,
		Connections:     r.dialer.Connections(),
		WantConnections: r.o.Connections + 1,
		RoundTripMs:     float64(r.dialer.RoundTrip().Microseconds()) / 1e3,
		ConnectError:    r.dialer.ConnectError(),
		MemoryBytes:     r.o.memory.Taken() + r.o.pages.Taken(),
		Migrations:      r.o.journal.migrations(),
	}
	s.Intercepts, s.InterceptError = r.o.intercepts(time.Now())
	return s
}
