// Package server is an IEC 61850 server (IEC 61850-8-1). It serves a model.Model: clients browse and read it, subscribe
// to buffered and unbuffered reports, and operate its controls.
//
// Each connection has two goroutines. The first answers requests one after another. The second takes reports from the
// control blocks, but only as fast as the client reads. One mutex guards all state, and is never held during I/O or a
// callback. So a slow client delays neither Update nor another client, and costs a bounded amount of memory.
package server

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"runtime"
	"slices"
	"sync"
	"time"

	"bumpless/iec61850/model"
)

const (
	// acceptPause is the delay after Accept fails, for example because the process has too many open files.
	acceptPause = 50 * time.Millisecond
	// logInterval is the least time between two messages about failed connections, which strangers can cause.
	logInterval = 10 * time.Second
	// timeSlice is the time after which a request with many variables lets others go first.
	timeSlice = time.Millisecond
)

// Client identifies the peer of an association.
type Client struct {
	Addr     net.Addr
	TLS      *tls.ConnectionState // nil without TLS
	Password string               // from the association request; may be empty
}

// Config configures a Server. All fields are optional.
type Config struct {
	// Authenticate is called for each association request. An error refuses the association.
	Authenticate func(Client) error
	// Controller carries out commands. Without it, all commands are refused.
	Controller Controller
	// Refused is called with the error of a failed TLS handshake.
	Refused func(net.Addr, error)
	Log     *slog.Logger
}

// Server serves one model to many clients.
type Server struct {
	config Config
	ctx    context.Context // ends at Close
	cancel context.CancelFunc

	turn turn // requests lock mu through it

	mu       sync.Mutex
	model    *model.Model
	names    map[string][]string // the sorted variables of each domain, with the report control blocks
	blocks   []*block
	controls map[model.Ref]*control // by the name of the object, such as GGIO1$CO$SPCSO1
	conns    []*conn                // oldest first
	entryID  uint64                 // of the latest entry in any block
	logged   time.Time
}

// turn locks the server's state for a request. A flood of requests queues for the turn and not for the state, so Update
// and the reports wait for at most one request, and for only one time slice of it.
type turn struct {
	queue sync.Mutex
	state *sync.Mutex
	since time.Time
}

func (t *turn) Lock() {
	t.queue.Lock()
	t.state.Lock()
	t.since = time.Now()
}

func (t *turn) Unlock() {
	t.state.Unlock()
	t.queue.Unlock()
}

// yield lets others use the state if the request has used up its time slice.
func (t *turn) yield() {
	if time.Since(t.since) >= timeSlice {
		t.Unlock()
		runtime.Gosched() // or this goroutine would take the locks again before a waiter runs
		t.Lock()
	}
}

// New returns a Server for the model. The caller must call Close.
func New(m *model.Model, config Config) *Server {
	// Entry IDs start at the present time, so that a client's ID from before a restart matches no new entry.
	s := &Server{config: config, controls: map[model.Ref]*control{}, entryID: uint64(time.Now().UnixNano())}
	s.turn.state = &s.mu
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.mu.Lock()
	defer s.mu.Unlock()
	s.restructure(m)
	return s
}

// Update replaces the model and queues the reports for its changes. It never waits for a client.
//
// If m has another structure, Update closes all associations, because clients keep the structure that they have read. A
// buffered block keeps its entries if its configuration and its data set are unchanged.
func (s *Server) Update(m *model.Model) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return
	}
	previous := s.model
	if s.model = m; !m.SameStructure(previous) {
		s.restructure(m)
	}
	changes := map[model.Ref][]item{} // by data set; many blocks share one
	for _, b := range s.blocks {
		if !b.collecting() {
			continue
		}
		items, ok := changes[b.DataSet]
		if !ok {
			items = s.items(b.members, func(ref model.Ref) model.Trigger { return m.Changes(previous, ref) })
			changes[b.DataSet] = items
		}
		b.changed(items)
	}
}

// restructure installs a model with a new structure.
func (s *Server) restructure(m *model.Model) {
	for _, c := range slices.Clone(s.conns) {
		if c.associated {
			s.drop(c)
		}
	}
	old := s.blocks
	s.model, s.blocks, s.names = m, nil, map[string][]string{}
	for _, r := range m.Reports() {
		i := slices.IndexFunc(old, func(b *block) bool {
			members, _ := m.DataSet(b.DataSet) // a missing data set has no members
			return b.configured == r && slices.Equal(members, b.members)
		})
		if i < 0 {
			s.blocks = append(s.blocks, newBlock(s, r))
			continue
		}
		s.blocks = append(s.blocks, old[i])
		old = slices.Delete(old, i, i+1)
	}
	for _, b := range old {
		b.stopTimers()
	}
	for _, domain := range m.Domains() {
		s.names[domain] = s.variableNames(domain)
	}
}

// Serve serves the connections of l until l or the Server is closed. l may return TLS connections.
func (s *Server) Serve(l net.Listener) {
	defer context.AfterFunc(s.ctx, func() { l.Close() })()
	for s.ctx.Err() == nil {
		nc, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		} else if err != nil {
			s.logFailure(l.Addr(), err)
			time.Sleep(acceptPause)
			continue
		}
		// The connection is counted here, so that a flood cannot pile up goroutines.
		go s.admit(nc).serve()
	}
}

// ServeConn serves one connection and closes it.
func (s *Server) ServeConn(nc net.Conn) { s.admit(nc).serve() }

// Close closes all listeners and connections, and cancels the context of running commands.
func (s *Server) Close() {
	s.cancel()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range slices.Clone(s.conns) {
		s.drop(c)
	}
	for _, b := range s.blocks {
		b.stopTimers()
	}
}

func (s *Server) logFailure(addr net.Addr, err error) {
	s.mu.Lock()
	due := time.Since(s.logged) >= logInterval
	if due {
		s.logged = time.Now()
	}
	s.mu.Unlock()
	if due && s.config.Log != nil {
		s.config.Log.Warn("an MMS connection has failed", "address", addr, "error", err)
	}
}
