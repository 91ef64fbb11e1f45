package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/evidence/trail"
)

// CallTimeout bounds the handler of an Endpoint. Watches and streams have no time limit.
const CallTimeout = 30 * time.Second

// frequentLogInterval is the minimum time between two log lines for the same caller of a route that is marked
// Frequent, such as keystrokes.
const frequentLogInterval = time.Minute

// Mux dispatches requests to their handlers. Every request passes through it, from the network or from a front end
// in the same process, so it is the one place that authorises and logs them.
type Mux struct {
	log        *slog.Logger
	handlers   map[*Route]handler
	config     *config.Live
	sessions   sessionTable
	operations OperationTable
	trail      *trail.Trail // nil if requests are only logged

	mu          sync.Mutex
	lastLogged  map[*Route]loggedRequest // of Frequent routes
	connections map[connection]time.Time // the time of the last request
}

// handler handles one route. Exactly one of call, watch and accept is set, depending on whether the route is an
// Endpoint, a Watch or a Stream.
type handler struct {
	route  *Route
	valid  func(request []byte) bool // reports whether watch can decode the request
	call   func(context.Context, Caller, []byte) ([]byte, error)
	watch  func(context.Context, Caller, []byte, func([]byte) error) error
	accept func(context.Context, Caller, []byte) (func(io.ReadWriteCloser), error)
}

type loggedRequest struct {
	caller  Caller
	subject subject
	at      time.Time
}

// NewMux returns a Mux without handlers.
func NewMux(log *slog.Logger) *Mux {
	m := &Mux{log: log, handlers: map[*Route]handler{}, lastLogged: map[*Route]loggedRequest{}}
	m.operations.log = log
	m.SetConfig(config.NewLive(config.Site{}))
	return m
}

// SetConfig makes the Mux follow the accounts and the idle timeout of cfg. Call it before the first request.
func (m *Mux) SetConfig(cfg *config.Live) { m.config = cfg }

// Handle registers the handler of a declared request. All handlers must be registered before the first request.
// Handle panics if the request already has a handler. The type of the handler depends on the declaration:
//
//	Endpoint[In, Out]  func(context.Context, Caller, In) (Out, error)
//	Watch[In, Line]    func(ctx context.Context, by Caller, in In, send func(Line)) error
//	Work[In]           as for Watch[In, Progress]
//	Stream[In]         func(context.Context, Caller, In) (serve func(io.ReadWriteCloser), err error)
//
// A handler must not call send concurrently, or after it has returned. The function serve is called exactly once, and
// returns when the stream ends.
func Handle[H any](m *Mux, declaration interface{ bind(H) handler }, handle H) {
	h := declaration.bind(handle)
	if _, taken := m.handlers[h.route]; taken {
		panic(fmt.Sprintf("api: route %q has two handlers", h.route.Name))
	}
	m.handlers[h.route] = h
}

// IgnoreCaller adapts a function whose result does not depend on the caller to the handler type of an Endpoint.
func IgnoreCaller[In, Out any](
	f func(context.Context, In) (Out, error),
) func(context.Context, Caller, In) (Out, error) {
	return func(ctx context.Context, _ Caller, in In) (Out, error) { return f(ctx, in) }
}

// IgnoreRequest adapts a function without arguments to the handler type of an Endpoint.
func IgnoreRequest[Out any](f func(context.Context) (Out, error)) func(context.Context, Caller, Nothing) (Out, error) {
	return func(ctx context.Context, _ Caller, _ Nothing) (Out, error) { return f(ctx) }
}

// FromHost adapts a function that takes the name of the calling host to the handler type of an Endpoint.
func FromHost[In, Out any](
	f func(context.Context, string, In) (Out, error),
) func(context.Context, Caller, In) (Out, error) {
	return func(ctx context.Context, by Caller, in In) (Out, error) { return f(ctx, by.Name, in) }
}

// Unhandled returns the names of the declared routes that have no handler.
func (m *Mux) Unhandled() (names []string) {
	for _, r := range Routes() {
		if _, ok := m.handlers[r]; !ok {
			names = append(names, r.Name)
		}
	}
	return names
}

// Kind states whether a route is an Endpoint, a Watch or a Stream.
type Kind int

// Kinds of declarations.
const (
	KindEndpoint Kind = iota
	KindWatch
	KindStream
)

// Lookup returns the route with the given name and its kind, or nil if the Mux has no handler for it.
func (m *Mux) Lookup(name string) (*Route, Kind) {
	switch h := m.handlers[routes[name]]; {
	case h.watch != nil:
		return h.route, KindWatch
	case h.accept != nil:
		return h.route, KindStream
	default:
		return h.route, KindEndpoint
	}
}

// Session is a Conn to a Mux in the same process, for one caller.
type Session struct {
	mux    *Mux
	caller Caller
	origin string
	// revoked is the argument of Revocable, or nil.
	revoked func() bool
	// fixedRole is set by WithFixedRole.
	fixedRole bool
}

// As returns a connection whose requests are authorised and logged as requests of c. The code that calls As must have
// authenticated c.
func (m *Mux) As(c Caller) *Session { return &Session{mux: m, caller: c} }

// Role returns the role of the session's caller.
func (s *Session) Role() string { return s.caller.Role }

// From returns a copy of s whose requests have the given origin: the caller's network address, or one of the Origin
// constants.
func (s Session) From(origin string) *Session {
	s.origin = origin
	return &s
}

// Revocable returns a copy of s whose operations are cancelled when revoked reports that the site no longer accepts the
// caller's certificate.
func (s Session) Revocable(revoked func() bool) *Session {
	s.revoked = revoked
	return &s
}

// WithFixedRole returns a copy of s whose caller keeps the role whatever happens to the account. It is for the steps
// with which an authorised operation completes or undoes its work.
func (s Session) WithFixedRole() *Session {
	s.fixedRole = true
	return &s
}

// Origins of requests that do not come from the network.
const (
	OriginSocket  = "unix socket"
	OriginConsole = "serial console"
)

// Call implements Conn.
func (s *Session) Call(ctx context.Context, r *Route, request []byte) (response []byte, err error) {
	ctx = WithRoute(ctx, r)
	ctx, cancel := context.WithTimeout(context.WithValue(ctx, originKey{}, s.origin), CallTimeout)
	defer cancel()
	err = s.gate(ctx, r, KindEndpoint, request, func(h handler, by Caller) error {
		if r == WriteConsole.Route {
			s.mux.sessions.noteKeys(by, guestOf(request))
		}
		response, err = h.call(ctx, by, request)
		return err
	})
	return response, err
}

// Watch implements Conn.
func (s *Session) Watch(ctx context.Context, r *Route, request []byte, onLine func([]byte) error) error {
	ctx = WithRoute(ctx, r)
	if by, begins := s.beginsOperation(ctx, r, request); begins {
		return s.operate(ctx, by, r, request, onLine)
	}
	return s.gate(ctx, r, KindWatch, request, func(h handler, by Caller) error {
		started := false
		return s.trackWatch(ctx, by, h, request, func(line []byte) error {
			if !started { // log the start too, because a watch can last for hours, or never return if the daemon exits
				started = true
				s.record(ctx, r, request, trail.Started, nil)
			}
			return onLine(line)
		})
	})
}

// Accept handles the request of a Stream and returns the function that serves it. The caller must call that function
// exactly once.
func (s *Session) Accept(ctx context.Context, r *Route, request []byte) (serve func(io.ReadWriteCloser), err error) {
	ctx = WithRoute(ctx, r)
	err = s.gate(ctx, r, KindStream, request, func(h handler, by Caller) error {
		if serve, err = h.accept(ctx, by, request); err == nil {
			serve = s.trackStream(by, r, request, serve)
		}
		return err
	})
	return serve, err
}

// Open implements Conn.
func (s *Session) Open(ctx context.Context, r *Route, request []byte) (io.ReadWriteCloser, error) {
	serve, err := s.Accept(ctx, r, request)
	if err != nil {
		return nil, err
	}
	client, server := net.Pipe()
	go func() {
		defer server.Close()
		serve(server)
	}()
	return client, nil
}

// Reject logs a request that the transport refuses before it reaches the Mux.
func (s *Session) Reject(ctx context.Context, r *Route, err error) {
	s.record(ctx, r, nil, trail.Refused, err)
}

// authorise returns the caller with the role that applies now, and a *Refusal if that role may not send the request.
func (s *Session) authorise(r *Route, request []byte) (Caller, error) {
	if s.fixedRole {
		return s.caller, r.Authorise(s.caller, request)
	}
	by, err := s.mux.identify(s.caller)
	if err != nil {
		return by, err
	}
	return by, r.Authorise(by, request)
}

// gate authorises a request, passes its handler and its caller to run, and logs the result.
func (s *Session) gate(
	ctx context.Context, r *Route, kind Kind, request []byte, run func(handler, Caller) error,
) error {
	by, err := s.authorise(r, request)
	s, request = s.recordedAs(by, r, request)
	if err == nil {
		if found, k := s.mux.Lookup(r.Name); found != r || k != kind {
			err = fmt.Errorf("%s has no handler", r.Name)
		} else {
			err = run(s.mux.handlers[r], by)
		}
	}
	var refusal *Refusal
	switch {
	case err == nil:
		s.record(ctx, r, request, trail.Done, nil)
	case errors.As(err, &refusal):
		s.record(ctx, r, request, trail.Refused, err)
	case errors.Is(ctx.Err(), context.Canceled):
		s.record(ctx, r, request, trail.Cancelled, nil)
	default:
		s.record(ctx, r, request, trail.Failed, err)
	}
	return err
}

// subject holds the fields of a request that are logged. Other fields can hold secrets, such as keystrokes.
type subject struct {
	Guest   string `json:"guest"`
	Host    string `json:"host"`
	DryRun  bool   `json:"dry_run"`
	Command string `json:"command"`
}

// record enters the result of a request into the audit trail, and logs it unless the trail has only counted it. Errors
// are warnings. Other results of queries and of internal requests have the debug level, because hosts send many of them
// each second.
func (s *Session) record(ctx context.Context, r *Route, request []byte, result trail.Result, err error) {
	if counted := s.enter(ctx, r, request, result, err); counted {
		return
	}
	level := slog.LevelInfo
	if err != nil {
		level = slog.LevelWarn
	} else if r.Effect == EffectRead || r.Effect == EffectInternal {
		level = slog.LevelDebug
	}
	if !s.mux.log.Enabled(ctx, level) {
		return
	}
	var about subject
	_ = json.Unmarshal(request, &about) // the handler reports a malformed request
	if err == nil && r.Frequent && s.mux.loggedRecently(r, s.caller, about) {
		return
	}
	attrs := []any{"endpoint", r.Name, "effect", string(r.Effect), "caller", s.caller.Name, "role", s.caller.Role}
	if about.Guest != "" {
		attrs = append(attrs, "guest", fmt.Sprintf("%.80s", about.Guest))
	}
	if about.Host != "" {
		attrs = append(attrs, "target_host", fmt.Sprintf("%.80s", about.Host))
	}
	if about.Command != "" {
		attrs = append(attrs, "command", fmt.Sprintf("%.80s", about.Command))
	}
	if about.DryRun {
		attrs = append(attrs, "dry_run", true)
	}
	if s.origin != "" {
		attrs = append(attrs, "from", s.origin)
	}
	if err != nil {
		attrs = append(attrs, "error", err)
	}
	s.mux.log.Log(ctx, level, "request "+string(result), attrs...)
}

// loggedRecently reports whether route r was last logged for the same caller and subject, and less than
// frequentLogInterval ago. If not, it remembers the current request as the last one logged.
func (m *Mux) loggedRecently(r *Route, c Caller, about subject) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	last := m.lastLogged[r]
	if last.caller == c && last.subject == about && time.Since(last.at) < frequentLogInterval {
		return true
	}
	m.lastLogged[r] = loggedRequest{c, about, time.Now()}
	return false
}
