package raftlog

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"
)

// maxHandshakes bounds what strangers can hold open before they have shown a certificate.
const maxHandshakes = 32

// stream connects the site's hosts over mutual TLS 1.3. It outlives the replicas of this
// host's log: a connection for raft goes to the layer of the one that runs.
type stream struct {
	name      string
	timeouts  timeouts
	peers     func() []Peer
	config    *tls.Config
	logger    *slog.Logger
	listeners []net.Listener
	stop      chan struct{}
	closing   sync.Once
	slots     chan struct{}
	// asked answers questions of other hosts, see query.go.
	asked func(peer string, q question) answer

	mu    sync.Mutex
	layer *layer // nil while no replica runs
	open  map[net.Conn]bool
	lan   map[string]int // by peer: the LAN that worked last
}

func newStream(cfg Config, peers func() []Peer, asked func(string, question) answer) *stream {
	t := cfg.TLS.Clone()
	t.MinVersion = tls.VersionTLS13
	t.ClientAuth = tls.RequireAndVerifyClientCert
	return &stream{name: cfg.ID, timeouts: newTimeouts(cfg.Election), peers: peers, config: t, logger: cfg.Logger, listeners: cfg.Listeners, asked: asked,
		stop: make(chan struct{}), slots: make(chan struct{}, maxHandshakes), open: map[net.Conn]bool{}, lan: map[string]int{}}
}

// attach gives raft's connections to a replica's layer; nil: to none.
func (s *stream) attach(l *layer) {
	s.mu.Lock()
	s.layer = l
	s.mu.Unlock()
}

// detach the layer, unless another one has taken its place.
func (s *stream) detach(l *layer) {
	s.mu.Lock()
	if s.layer == l {
		s.layer = nil
	}
	s.mu.Unlock()
}

func (s *stream) attached() *layer {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.layer
}

func (s *stream) serve(ln net.Listener) {
	for {
		conn, err := ln.Accept()
		if err != nil {
			select {
			case <-s.stop:
				return
			case <-time.After(50 * time.Millisecond): // out of descriptors, for instance
				continue
			}
		}
		select {
		case s.slots <- struct{}{}:
			go s.welcome(conn)
		default:
			conn.Close() // too many strangers at the door
		}
	}
}

// hungUp: the other side has closed the connection.
func hungUp(err error) bool {
	for _, closed := range []error{io.EOF, io.ErrUnexpectedEOF, syscall.ECONNRESET, syscall.EPIPE} {
		if errors.Is(err, closed) {
			return true
		}
	}
	return false
}

// welcome checks who calls and passes the connection to whom it is for.
func (s *stream) welcome(raw net.Conn) {
	conn := tls.Server(raw, s.config)
	kind, peer, to, err := s.identify(conn)
	<-s.slots
	if err != nil {
		level := slog.LevelWarn
		if hungUp(err) || isRefused(err) {
			level = slog.LevelDebug // a peer whose connection over the other LAN was quicker, or who is told
		}
		s.logger.Log(context.Background(), level, "raft connection refused", "from", raw.RemoteAddr().String(), "error", err.Error())
		conn.Close()
		return
	}
	switch kind {
	case kindRaft:
		to.hand(conn)
	case kindConfirm:
		s.during(conn, func() { answerConfirms(conn, to) })
	case kindAsk:
		s.during(conn, func() { s.answerAsk(conn, peer) })
	}
}

// during f the connection is ended by Close.
func (s *stream) during(conn net.Conn, f func()) {
	s.mu.Lock()
	s.open[conn] = true
	s.mu.Unlock()
	f()
	s.mu.Lock()
	delete(s.open, conn)
	s.mu.Unlock()
	conn.Close()
}

// identify returns what the caller wants, who it is, and the replica that it means.
func (s *stream) identify(conn *tls.Conn) (kind byte, peer string, to *layer, err error) {
	if err := conn.SetDeadline(time.Now().Add(s.timeouts.handshake())); err != nil {
		return 0, "", nil, err
	}
	if err := conn.Handshake(); err != nil {
		return 0, "", nil, err
	}
	leaf := conn.ConnectionState().PeerCertificates[0]
	peers := s.peers()
	i := slices.IndexFunc(peers, func(p Peer) bool { return leaf.VerifyHostname(p.ID) == nil })
	if i < 0 {
		return 0, "", nil, fmt.Errorf("certificate %q (%v) names no host of this site", leaf.Subject.CommonName, leaf.DNSNames)
	}
	g, err := readGreeting(conn)
	if err != nil {
		return 0, "", nil, err
	}
	to = s.attached()
	if why := s.mistaken(g, to); why != "" {
		return 0, "", nil, errors.Join(&refusedError{why}, write(conn, greeting{refused, why}.encode()))
	}
	return g.kind, peers[i].ID, to, errors.Join(write(conn, greeting{kind: agreed}.encode()), conn.SetDeadline(time.Time{}))
}

// mistaken says why the greeting is not for this host, "" when it is.
func (s *stream) mistaken(g greeting, to *layer) string {
	switch g.kind {
	case kindAsk:
		if g.text != s.name {
			return fmt.Sprintf("this is host %s, not %s", s.name, g.text)
		}
	case kindRaft, kindConfirm:
		if to == nil {
			return "the log of host " + s.name + " is not open"
		}
		if g.text != string(to.self) {
			return fmt.Sprintf("host %s has another log now: it is the member %s, not %s", s.name, to.self, g.text)
		}
	default:
		return fmt.Sprintf("connections of the kind %q are not known", g.kind)
	}
	return ""
}

// peer by its name.
func (s *stream) peer(name string) (Peer, error) {
	for _, p := range s.peers() {
		if p.ID == name {
			return p, nil
		}
	}
	return Peer{}, fmt.Errorf("no address is known of host %s: neither the site file nor the log names it", name)
}

// dial races the peer's addresses, staggered, and keeps the first that completes an
// exchange of greetings with the peer's own certificate. lan is the address's position.
func (s *stream) dial(ctx context.Context, p Peer, kind byte, whom string) (conn net.Conn, lan int, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		conn net.Conn
		lan  int
		err  error
	}
	results := make(chan result, len(p.Addresses)) // room for all: nobody may block
	for i, lan := range s.lansOf(p) {
		go func() {
			conn, err := s.dialOne(ctx, p.ID, p.Addresses[lan], kind, whom, time.Duration(i)*s.timeouts.nextLAN())
			results <- result{conn, lan, err}
		}()
	}
	var errs []error
	for n := range p.Addresses {
		r := <-results
		if r.err == nil {
			s.prefer(p.ID, r.lan)
			go func() { // close the losers that connected after all
				for range len(p.Addresses) - n - 1 {
					if late := <-results; late.err == nil {
						late.conn.Close()
					}
				}
			}()
			return r.conn, r.lan, nil
		}
		if isRefused(r.err) {
			return nil, 0, r.err // by the host itself: another LAN leads to the same one
		}
		errs = append(errs, r.err)
	}
	return nil, 0, fmt.Errorf("connect to host %s: %w", p.ID, errors.Join(errs...))
}

// lansOf lists the positions of the peer's addresses, the one that worked last first.
func (s *stream) lansOf(p Peer) []int {
	s.mu.Lock()
	first := s.lan[p.ID]
	s.mu.Unlock()
	list := make([]int, 0, len(p.Addresses))
	for i := range p.Addresses {
		list = append(list, (first+i)%len(p.Addresses))
	}
	return list
}

func (s *stream) prefer(peer string, lan int) {
	s.mu.Lock()
	s.lan[peer] = lan
	s.mu.Unlock()
}

func (s *stream) dialOne(ctx context.Context, peer, address string, kind byte, whom string, wait time.Duration) (net.Conn, error) {
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(wait):
	}
	config := s.config.Clone()
	config.ServerName = peer // the right host, not just any of the site
	conn, err := (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { closeNow(conn) })
	err = greet(conn, kind, whom)
	if !stop() && err == nil {
		err = ctx.Err()
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// closeNow ends a connection without waiting for anybody. Closing TLS in order sends an
// alert first, which blocks on a link that takes nothing.
func closeNow(conn net.Conn) {
	if t, ok := conn.(*tls.Conn); ok {
		conn = t.NetConn()
	}
	conn.Close()
}

// Reconnect ends all connections with other hosts. Raft dials again at once, and each new
// connection is held to what the TLS configuration refuses by then.
func (l *Log) Reconnect() {
	if to := l.stream.attached(); to != nil {
		to.hangUp()
	}
	l.stream.hangUp()
}

func (s *stream) hangUp() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.open {
		closeNow(c)
	}
}

// Close stops listening and ends connections that are not raft's.
func (s *stream) Close() error {
	var errs []error
	s.closing.Do(func() {
		close(s.stop)
		for _, ln := range s.listeners {
			errs = append(errs, ln.Close())
		}
		s.hangUp()
	})
	return errors.Join(errs...)
}
