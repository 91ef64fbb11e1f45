package raftlog

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"bumpless/ha/raftlog/datagram"
	"bumpless/ha/replicated"
)

// stream connects the site's hosts over mutual TLS 1.3 and datagrams. It stays open when this host's Raft instance is
// restarted, and routes incoming Raft traffic to the current instance.
type stream struct {
	name      string
	timeouts  timeouts
	peers     func() []Peer
	config    *tls.Config
	logger    *slog.Logger
	listeners []net.Listener
	stop      chan struct{}
	closing   sync.Once
	// handleQuery answers the queries of other hosts; see query.go.
	handleQuery func(peer string, q query) answer
	// identity returns this host's identity, and checkSender validates the identity of another host; see identity.go.
	identity    func() replicated.Identity
	checkSender func(host string, kind byte, sender replicated.Identity) error
	handler     atomic.Pointer[Handler]
	sockets     []net.PacketConn
	server      *datagram.Server
	ended       atomic.Uint64 // counts the calls to endSessions
	confirmed   confirmations

	mu      sync.Mutex
	layer   *layer                      // nil while no replica runs
	clients map[string]*datagram.Client // by peer name
	lan     map[string]int              // index of the LAN that last worked, by peer name
}

func newStream(cfg Config, peers func() []Peer, asked func(string, query) answer) *stream {
	t := cfg.TLS.Clone()
	t.MinVersion = tls.VersionTLS13
	t.ClientAuth = tls.RequireAndVerifyClientCert
	s := &stream{
		sockets:     cfg.Sockets,
		name:        cfg.ID,
		timeouts:    newTimeouts(cfg.Election),
		peers:       peers,
		config:      t,
		logger:      cfg.Logger,
		listeners:   cfg.Listeners,
		handleQuery: asked,
		stop:        make(chan struct{}),
		clients:     map[string]*datagram.Client{},
		lan:         map[string]int{},
	}
	s.confirmed.since = time.Now()
	s.server = datagram.NewServer(s.serveRequest)
	return s
}

// attach routes incoming Raft connections to l. If l is nil, they are refused.
func (s *stream) attach(l *layer) {
	s.mu.Lock()
	s.layer = l
	s.mu.Unlock()
}

// detach stops routing connections to l. It does nothing if another layer has been attached since.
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

// authenticate performs the handshake of an incoming connection. The returned function dispatches the connection by the
// purpose that the client has stated in its first message.
func (s *stream) authenticate(raw net.Conn) (serve func(), err error) {
	conn, ended := tls.Server(raw, s.config), s.ended.Load()
	kind, peer, to, refusal := s.identify(conn)
	if refusal != nil && !isRefused(refusal) {
		return nil, refusal
	}
	return func() {
		switch {
		case refusal != nil: // a host of this site, which has received the reason
			s.logger.Debug("raft connection refused", "from", raw.RemoteAddr(), "error", refusal)
		case kind == kindRaft:
			to.deliver(conn)
			return
		case kind == kindSession:
			if err := s.acceptSession(conn, peer, ended); err != nil {
				s.logger.Debug("cannot start a datagram session", "peer", peer, "error", err)
			}
		}
		conn.Close()
	}, nil
}

// identify performs the server side of the handshake. It returns the connection's purpose, the peer's name and the
// network layer of the current Raft instance.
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
		return 0, "", nil, fmt.Errorf("certificate %q (%v) names no host of this site",
			leaf.Subject.CommonName, leaf.DNSNames)
	}
	g, err := readGreeting(conn)
	if err == nil {
		err = s.verifyAgain(conn, true)
	}
	if err != nil {
		return 0, "", nil, err
	}
	to = s.attached()
	if reason := s.refusalReason(peers[i].ID, g, to); reason != "" {
		return 0, "", nil, errors.Join(&refusedError{reason}, write(conn, s.greeting(refused, reason).encode()))
	}
	return g.kind, peers[i].ID, to, errors.Join(write(conn, s.greeting(agreed, "").encode()),
		conn.SetDeadline(time.Time{}))
}

// refusalReason returns why this host must refuse a connection that begins with the given first message (greeting), or
// "" if it can accept it.
func (s *stream) refusalReason(peer string, g greeting, to *layer) string {
	switch g.kind {
	case kindSession, kindQuery, kindCall:
		if g.text != s.name {
			return fmt.Sprintf("this is host %s, not %s", s.name, g.text)
		}
	case kindRaft, kindConfirm:
		if to == nil {
			return "the Raft log of host " + s.name + " is not open"
		}
		if g.text != string(to.self) {
			return fmt.Sprintf("host %s has a new Raft log; its member ID is %s, not %s", s.name, to.self, g.text)
		}
	default:
		return fmt.Sprintf("unknown connection kind %q", g.kind)
	}
	if err := s.checkSender(peer, g.kind, g.from); err != nil {
		return err.Error()
	}
	return ""
}

// peer returns the host with the given name.
func (s *stream) peer(name string) (Peer, error) {
	for _, p := range s.peers() {
		if p.ID == name {
			return p, nil
		}
	}
	return Peer{}, fmt.Errorf("host %s has no address in the configuration or the cluster state", name)
}

// dial connects to all of the peer's addresses with staggered starts. It returns the first connection that presents the
// peer's certificate and completes the greeting. lan is the index of its address in p.Addresses.
func (s *stream) dial(ctx context.Context, p Peer, kind byte, whom string) (conn net.Conn, lan int, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		conn net.Conn
		lan  int
		err  error
	}
	results := make(chan result, len(p.Addresses)) // buffered so that no dialling goroutine blocks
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
			go func() { // close slower connections that also succeed
				for range len(p.Addresses) - n - 1 {
					if late := <-results; late.err == nil {
						late.conn.Close()
					}
				}
			}()
			return r.conn, r.lan, nil
		}
		if isRefused(r.err) {
			return nil, 0, r.err // the host itself refused, so the other LAN would give the same result
		}
		errs = append(errs, r.err)
	}
	return nil, 0, fmt.Errorf("connect to host %s: %w", p.ID, errors.Join(errs...))
}

// lansOf returns the indexes of the peer's addresses, starting with the address that last worked.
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

func (s *stream) dialOne(
	ctx context.Context, peer, address string, kind byte, whom string, wait time.Duration,
) (net.Conn, error) {
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(wait):
	}
	config := s.config.Clone()
	config.ServerName = peer // require this peer's certificate, not just any certificate of the site
	conn, err := (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { closeNow(conn) })
	err = s.greet(conn, peer, kind, whom)
	if !stop() && err == nil {
		err = ctx.Err()
	}
	if err == nil {
		err = s.verifyAgain(conn.(*tls.Conn), false)
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// closeNow closes conn without blocking. A graceful TLS close would first send an alert, which blocks on a stalled
// link.
func closeNow(conn net.Conn) {
	if t, ok := conn.(*tls.Conn); ok {
		conn = t.NetConn()
	}
	conn.Close()
}

// Reconnect ends all connections and sessions with other hosts. They are replaced at once, so every peer is verified
// against the current TLS configuration, including its revocations.
func (l *Log) Reconnect() {
	if to := l.stream.attached(); to != nil {
		to.closeConns()
	}
	l.stream.endSessions()
}

// Close closes the listeners and ends all sessions. Raft connections are closed by their layer.
func (s *stream) Close() error {
	var errs []error
	s.closing.Do(func() {
		close(s.stop)
		for _, ln := range s.listeners {
			errs = append(errs, ln.Close())
		}
		for _, socket := range s.sockets {
			errs = append(errs, socket.Close())
		}
		s.endSessions()
	})
	return errors.Join(errs...)
}
