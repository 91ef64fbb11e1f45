package rpc

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	stdlog "log"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/api"
	"bumpless/migrate/link"
)

// Bounds of a request.
const (
	maxBody       = 1 << 20
	headerWait    = 15 * time.Second // handshake included, which takes a host without CPU time long
	idleWait      = 60 * time.Second
	maxHeader     = 16 << 10
	requestWait   = 30 * time.Second
	maxPerRequest = "the request is longer than 1 MiB"
)

// Server answers on any number of listeners.
type Server struct {
	host    string // whose daemon this is
	http    *http.Server
	log     *slog.Logger
	replays replays
	revoked func(serial string) bool
	now     func() time.Time
}

// complaints of package http go to the log. A client that was answered over another LAN
// drops its connection: that is nothing to warn of.
type complaints struct{ log *slog.Logger }

func (c complaints) Write(b []byte) (int, error) {
	text, level := strings.TrimSpace(string(b)), slog.LevelWarn
	if strings.HasSuffix(text, "EOF") || strings.HasSuffix(text, "connection reset by peer") {
		level = slog.LevelDebug
	}
	c.log.Log(context.Background(), level, text)
	return len(b), nil
}

// Revoking makes the server refuse certificates of which revoked says so, also on
// connections that were made before. To be called before Serve.
func (s *Server) Revoking(revoked func(serial string) bool) { s.revoked = revoked }

type callerKey struct{}

// newServer has no verbs yet.
func newServer(host string, log *slog.Logger) *Server {
	mux := http.NewServeMux()
	s := &Server{host: host, log: log, revoked: func(string) bool { return false }, now: time.Now, http: &http.Server{
		Handler: mux, ReadHeaderTimeout: headerWait, IdleTimeout: idleWait, MaxHeaderBytes: maxHeader,
		ErrorLog: stdlog.New(complaints{log}, "", 0),
	}}
	s.http.ConnContext = s.identify
	return s
}

// NewServer makes the server of a host's daemon, for both kinds of callers.
func NewServer(host string, people api.Backend, peers api.HostBackend, log *slog.Logger) *Server {
	s := newServer(host, log)
	mux := s.http.Handler.(*http.ServeMux)
	serve(s, mux, "status", func(ctx context.Context, _ api.Caller, _ api.Nothing) (api.Status, error) { return people.Status(ctx) })
	serve(s, mux, "explain", func(ctx context.Context, _ api.Caller, r api.ExplainRequest) ([]api.Explanation, error) {
		return people.Explain(ctx, r)
	})
	serve(s, mux, "advise", func(ctx context.Context, _ api.Caller, _ api.Nothing) (api.Advice, error) { return people.Advise(ctx) })
	serve(s, mux, "events", func(ctx context.Context, _ api.Caller, r api.EventsRequest) ([]api.Event, error) {
		return people.Events(ctx, r)
	})
	serve(s, mux, "move", people.Move)
	serve(s, mux, "drain", people.Drain)
	serve(s, mux, "resume", people.Resume)
	serve(s, mux, "init", people.Init)
	serve(s, mux, "member", people.Member)
	serve(s, mux, "confirm-off", people.ConfirmOff)
	serve(s, mux, "fence", func(ctx context.Context, _ api.Caller, _ api.Nothing) ([]api.Fence, error) { return people.Fences(ctx) })
	serve(s, mux, "health", func(ctx context.Context, _ api.Caller, r api.HealthRequest) ([]api.HostHealth, error) {
		return people.Health(ctx, r)
	})
	serve(s, mux, "streams", func(ctx context.Context, _ api.Caller, r api.StreamsRequest) ([]api.GuestStreams, error) {
		return people.Streams(ctx, r)
	})
	serve(s, mux, "revoke", people.Revoke)
	follow(s, mux, "progress", progressOf(people.Progress), failedProgress)
	follow(s, mux, "trace", people.Trace, func(text string) api.TraceLine { return api.TraceLine{Phase: "error", Reason: text, Final: true} })
	serve(s, mux, "host/lease", func(ctx context.Context, c api.Caller, r api.LeaseRequest) (api.LeaseAnswer, error) {
		return peers.Lease(ctx, c.Name, r)
	})
	serve(s, mux, "host/propose", func(ctx context.Context, c api.Caller, r api.ProposeRequest) (api.ProposeAnswer, error) {
		return peers.Propose(ctx, c.Name, r)
	})
	serve(s, mux, "host/ping", func(ctx context.Context, c api.Caller, _ api.Nothing) (api.Pong, error) {
		return peers.Ping(ctx, c.Name)
	})
	serve(s, mux, "host/capabilities", func(ctx context.Context, _ api.Caller, _ api.Nothing) (json.RawMessage, error) {
		return peers.Capabilities(ctx)
	})
	serve(s, mux, "host/confirm-off", func(ctx context.Context, _ api.Caller, r api.ConfirmOffRequest) (api.Accepted, error) {
		return peers.LeaderConfirmOff(ctx, r)
	})
	serve(s, mux, "host/commit", func(ctx context.Context, c api.Caller, r api.CommitRequest) (api.CommitAnswer, error) {
		return peers.Commit(ctx, c.Name, r)
	})
	serve(s, mux, "host/sleep", func(ctx context.Context, _ api.Caller, _ api.Nothing) (api.Nothing, error) { return peers.Sleep(ctx) })
	serveGuests(s, mux, people, peers)
	follow(s, mux, "host/progress", progressOf(peers.LocalProgress), failedProgress)
	serveRecords(s, mux, people, peers)
	return s
}

// Serve answers on a listener until Close: TLS with config, or a unix socket
// when config is nil.
func (s *Server) Serve(l net.Listener, config *tls.Config) error {
	if config != nil {
		config = config.Clone()
		config.NextProtos = []string{"http/1.1"}
		l = tls.NewListener(l, config)
	}
	err := s.http.Serve(l)
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return fmt.Errorf("serve the control API on %s: %w", l.Addr(), err)
}

// Close ends all connections.
func (s *Server) Close() error { return s.http.Close() }

// identify finds out who is on a unix socket, by the kernel's word. Over TLS
// the certificate says it later, when the handshake is done.
func (s *Server) identify(ctx context.Context, c net.Conn) context.Context {
	u, ok := c.(*net.UnixConn)
	if !ok {
		return ctx
	}
	raw, err := u.SyscallConn()
	if err != nil {
		return ctx
	}
	var cred *unix.Ucred
	if cerr := raw.Control(func(fd uintptr) { cred, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) }); cerr != nil || err != nil {
		return ctx
	}
	if cred.Uid != 0 && int(cred.Uid) != os.Getuid() {
		return ctx
	}
	// Root on the host may do anything to it anyway.
	return context.WithValue(ctx, callerKey{}, api.Caller{Name: userName(cred.Uid) + "@" + s.host, Role: api.Engineer})
}

func userName(uid uint32) string {
	if uid == 0 {
		return "root"
	}
	return fmt.Sprintf("uid-%d", uid) // the daemon's own, in a test
}

func (s *Server) callerOf(r *http.Request) (api.Caller, error) {
	if c, ok := r.Context().Value(callerKey{}).(api.Caller); ok {
		return c, nil
	}
	if r.TLS == nil || len(r.TLS.PeerCertificates) == 0 {
		return api.Caller{}, &api.Refusal{Code: "permission-denied", Text: "the caller has not proved who it is"}
	}
	leaf := r.TLS.PeerCertificates[0]
	subject := leaf.Subject
	if len(subject.OrganizationalUnit) != 1 {
		return api.Caller{}, &api.Refusal{Code: "permission-denied", Text: "the certificate of " + subject.CommonName + " names no role"}
	}
	c := api.Caller{Name: subject.CommonName, Role: subject.OrganizationalUnit[0]}
	return c, s.valid(c, leaf)
}

// valid refuses a revoked certificate, and a person's outside its dates. A host's dates
// do not count: its guests depend on it, and clocks are wrong at times.
func (s *Server) valid(c api.Caller, leaf *x509.Certificate) error {
	const day = "2006-01-02 15:04 MST"
	serial, now := link.Serial(leaf.SerialNumber), s.now()
	clock := fmt.Sprintf("the clock of %s says %s", s.host, now.UTC().Format(day))
	switch {
	case s.revoked(serial):
		return &api.Refusal{Code: "invalid-certificate", Text: fmt.Sprintf("the certificate of %s with the serial number %s is revoked", c.Name, serial)}
	case c.Role == api.HostRole:
		return nil
	case now.After(leaf.NotAfter):
		return &api.Refusal{Code: "invalid-certificate", Text: fmt.Sprintf("the certificate of %s ended on %s, and %s: make a new one (`bumpless pki operator`), or set the clock right", c.Name, leaf.NotAfter.UTC().Format(day), clock)}
	case now.Before(leaf.NotBefore):
		return &api.Refusal{Code: "invalid-certificate", Text: fmt.Sprintf("the certificate of %s begins on %s, and %s: set the clock right", c.Name, leaf.NotBefore.UTC().Format(day), clock)}
	}
	return nil
}

func prepare[In any](s *Server, w http.ResponseWriter, r *http.Request, verb string) (api.Caller, In, bool) {
	var in In
	c, err := s.callerOf(r)
	if err == nil {
		err = api.Allow(c, verb)
	}
	if err == nil {
		err = decode(http.MaxBytesReader(w, r.Body, maxBody), &in)
	}
	if err != nil {
		s.refused(r, verb, c, err)
		fail(w, err)
		return c, in, false
	}
	return c, in, true
}

func (s *Server) refused(r *http.Request, verb string, c api.Caller, err error) {
	api.LogRefusal(s.log.With("from", r.RemoteAddr), verb, c, err)
}

func decode(body io.Reader, into any) error {
	d := json.NewDecoder(body)
	d.DisallowUnknownFields()
	err := d.Decode(into)
	if err == nil {
		// What follows the request would be an order that nobody carries out.
		if _, err = d.Token(); err == nil {
			err = errors.New("something follows it")
		} else if errors.Is(err, io.EOF) {
			return nil
		}
	}
	var long *http.MaxBytesError
	if errors.As(err, &long) {
		return &api.Refusal{Code: "malformed", Text: maxPerRequest}
	}
	return &api.Refusal{Code: "malformed", Text: "the request is not understood: " + err.Error()}
}

func serve[In, Out any](s *Server, mux *http.ServeMux, verb string, do func(context.Context, api.Caller, In) (Out, error)) {
	mux.HandleFunc("POST /v1/"+verb, func(w http.ResponseWriter, r *http.Request) {
		c, in, ok := prepare[In](s, w, r, verb)
		if !ok {
			return
		}
		out, err := s.replays.once(copyKey(c, r), func() (any, error) {
			// Not the connection's context: a copy of the request may wait for the answer.
			ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), requestWait)
			defer cancel()
			return do(ctx, c, in)
		})
		if err != nil {
			s.refused(r, verb, c, err)
			fail(w, err)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(out) // the caller went away
	})
}

// copyKey is the same for all copies of one request, "" for one that has none.
func copyKey(c api.Caller, r *http.Request) string {
	id := r.Header.Get(requestID)
	if id == "" || large[strings.TrimPrefix(r.URL.Path, "/v1/")] {
		return ""
	}
	return c.Role + " " + c.Name + " " + id
}

// progressOf is for those who tell everybody the same.
func progressOf(do func(context.Context, api.ProgressRequest, func(api.Progress)) error) func(context.Context, api.Caller, api.ProgressRequest, func(api.Progress)) error {
	return func(ctx context.Context, _ api.Caller, r api.ProgressRequest, tell func(api.Progress)) error {
		return do(ctx, r, tell)
	}
}

func failedProgress(text string) api.Progress {
	return api.Progress{AtMs: time.Now().UnixMilli(), Phase: "error", Reason: text, Final: true}
}

// follow answers with a line of JSON each time that do tells something. What fails
// before the first line is answered as by serve; later it is a line, made by
// failed.
func follow[In, Line any](s *Server, mux *http.ServeMux, verb string, do func(context.Context, api.Caller, In, func(Line)) error, failed func(text string) Line) {
	mux.HandleFunc("POST /v1/"+verb, func(w http.ResponseWriter, r *http.Request) {
		c, in, ok := prepare[In](s, w, r, verb)
		if !ok {
			return
		}
		out := json.NewEncoder(w)
		control := http.NewResponseController(w)
		begun := false
		tell := func(l Line) {
			if !begun {
				begun = true
				w.Header().Set("Content-Type", "application/jsonl")
				w.WriteHeader(http.StatusOK)
			}
			_ = out.Encode(l) // the caller went away
			_ = control.Flush()
		}
		err := do(r.Context(), c, in, tell)
		if err == nil || r.Context().Err() != nil {
			return
		}
		s.refused(r, verb, c, err)
		switch {
		case begun:
			tell(failed(err.Error()))
		default:
			fail(w, err)
		}
	})
}

// fail answers with the error; a Refusal keeps its code.
func fail(w http.ResponseWriter, err error) {
	var refusal *api.Refusal
	status := http.StatusConflict
	if !errors.As(err, &refusal) {
		refusal, status = &api.Refusal{Code: "failed", Text: err.Error()}, http.StatusInternalServerError
	}
	switch refusal.Code {
	case "permission-denied", "invalid-certificate":
		status = http.StatusForbidden
	case "malformed":
		status = http.StatusBadRequest
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(refusal) // the caller went away
}
