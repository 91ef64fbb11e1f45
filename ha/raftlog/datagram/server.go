package datagram

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	// sessionsPerPeer bounds the sessions of one host. A host needs one, but leaves one behind at each restart.
	sessionsPerPeer = 8
	// maxExchanges bounds the requests that a session remembers. Further requests are dropped until the client has
	// finished older ones.
	maxExchanges = 1024
	// maxSources bounds the addresses that one response is sent to. A client has one for each LAN.
	maxSources = 4
	// resendFor is how long a response is sent again for a repeated request. After that, a replayed request causes no
	// traffic.
	resendFor = 30 * time.Second
	// readPause is the delay after a socket reports an error.
	readPause = 50 * time.Millisecond
)

// Handler answers a request of the named peer. ctx ends when the server learns that the peer no longer waits. A
// response that is longer than MaxMessage is not sent.
type Handler func(ctx context.Context, peer string, request []byte) (response []byte)

// Server answers the requests of the sessions that it has accepted.
type Server struct {
	handle Handler

	mu       sync.Mutex
	sessions map[sessionID]*session
}

// session is the server's end of a session.
type session struct {
	keys      *keys
	peer      string
	used      time.Time
	oldest    uint64 // requests with a lower ID are finished, and are never handled again
	exchanges map[uint64]*exchange
}

// exchange is one request and its response.
type exchange struct {
	request  assembly
	sources  []source
	cancel   context.CancelFunc // non-nil once the handler has started
	response [][]byte           // nil until the handler has returned
	answered time.Time
}

// source is where a request came from.
type source struct {
	socket net.PacketConn
	addr   net.Addr
}

func (s source) equal(t source) bool {
	return s.socket == t.socket && s.addr.String() == t.addr.String()
}

func (s source) send(packets [][]byte) {
	for _, b := range packets {
		_, _ = s.socket.WriteTo(b, s.addr) // an error equals a lost packet; the client repeats its request
	}
}

// NewServer returns a Server that runs handle in a new goroutine for each request.
func NewServer(handle Handler) *Server {
	return &Server{handle: handle, sessions: map[sessionID]*session{}}
}

// Accept starts a session with a peer that the caller has authenticated.
func (s *Server) Accept(peer string, secret Secret) {
	added := &session{keys: newKeys(secret, false), peer: peer, used: time.Now(), exchanges: map[uint64]*exchange{}}
	s.mu.Lock()
	defer s.mu.Unlock()
	var same []*session
	for _, old := range s.sessions {
		if old.peer == peer {
			same = append(same, old)
		}
	}
	if len(same) >= sessionsPerPeer {
		s.drop(slices.MinFunc(same, func(a, b *session) int { return a.used.Compare(b.used) }))
	}
	s.sessions[added.keys.id] = added
}

// Forget ends all sessions, so that every peer must authenticate again.
func (s *Server) Forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, old := range s.sessions {
		s.drop(old)
	}
}

func (s *Server) drop(old *session) {
	old.finishBefore(^uint64(0))
	delete(s.sessions, old.keys.id)
}

// finishBefore forgets the requests with an ID below oldest, and cancels their handlers.
func (s *session) finishBefore(oldest uint64) {
	if oldest <= s.oldest {
		return
	}
	s.oldest = oldest
	for id, e := range s.exchanges {
		if id < oldest {
			if e.cancel != nil {
				e.cancel()
			}
			delete(s.exchanges, id)
		}
	}
}

// Serve answers the requests that arrive at socket, until socket is closed.
func (s *Server) Serve(socket net.PacketConn) {
	b := make([]byte, maxPacket)
	for {
		n, addr, err := socket.ReadFrom(b)
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			time.Sleep(readPause)
		case n >= clearSize:
			from := source{socket, addr}
			from.send(s.receive(b[:n], from))
		}
	}
}

// receive processes one packet and returns the packets to send back at once.
func (s *Server) receive(b []byte, from source) [][]byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	in := s.sessions[sessionID(b)]
	if in == nil {
		return [][]byte{b[:idSize]}
	}
	p, ok := in.keys.open(b)
	if !ok || p.kind != kindPart || p.id < max(in.oldest, p.oldest) {
		return nil
	}
	in.finishBefore(p.oldest)
	e := in.exchanges[p.id]
	if e == nil {
		if len(in.exchanges) >= maxExchanges {
			return nil
		}
		e = &exchange{}
		in.exchanges[p.id], in.used = e, time.Now()
	}
	repeated := slices.ContainsFunc(e.sources, from.equal)
	if !repeated && len(e.sources) < maxSources {
		e.sources = append(e.sources, from)
	}
	switch {
	case e.cancel == nil:
		if request, complete := e.request.add(p); complete {
			ctx, cancel := context.WithCancel(context.Background())
			e.request, e.cancel = nil, cancel
			go s.answer(ctx, in, p.id, e, request)
		}
	case p.index != 0: // answer only once for each attempt
	case e.response != nil && time.Since(e.answered) < resendFor:
		return e.response
	case e.answered.IsZero() && repeated:
		return [][]byte{in.keys.seal(packet{kind: kindWorking, id: p.id})}
	}
	return nil
}

// answer runs the handler, and sends its response over each path that has delivered the request.
func (s *Server) answer(ctx context.Context, in *session, id uint64, e *exchange, request []byte) {
	var packets [][]byte
	if response := s.handle(ctx, in.peer, request); len(response) <= MaxMessage && ctx.Err() == nil {
		packets = in.keys.split(id, 0, response)
	}
	s.mu.Lock()
	e.response, e.answered = packets, time.Now()
	sources := e.sources
	s.mu.Unlock()
	for _, to := range sources {
		to.send(packets)
	}
}
