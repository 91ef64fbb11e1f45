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
	"net/url"
	"strings"
	"time"
	"weak"

	"bumpless/appliance/api"
	"bumpless/migrate/listener"
)

// Limits of a request.
const (
	maxBody        = 1 << 20
	headerTimeout  = 15 * time.Second
	idleTimeout    = 60 * time.Second
	maxHeader      = 16 << 10
	tooLongMessage = "the request is longer than 1 MiB"
)

// Server serves the API on any number of listeners.
type Server struct {
	host      string // name of this host
	http      *http.Server
	mux       *api.Mux
	guard     listener.Guard
	responses *responseCache // nil if no client sends duplicates
	callers   callers
	callerFor func(*x509.Certificate) (api.Caller, error)
	// sender returns the caller and the origin of a request.
	sender func(*http.Request, *api.Route) (api.Caller, string, error)
	// admit, unless it is nil, may refuse an authorised request before its body is read.
	admit func(api.Caller, *http.Request) (release func(), err error)
	now   func() time.Time
}

// httpErrorLog passes the errors of package http to the logger. Dropped connections get the debug level, because a
// client drops its connection whenever another LAN responds first.
type httpErrorLog struct{ log *slog.Logger }

func (c httpErrorLog) Write(b []byte) (int, error) {
	text, level := strings.TrimSpace(string(b)), slog.LevelWarn
	if strings.HasSuffix(text, "EOF") || strings.HasSuffix(text, "connection reset by peer") {
		level = slog.LevelDebug
	}
	c.log.Log(context.Background(), level, text)
	return len(b), nil
}

// SetIdentify sets the function that returns the caller for a certificate with one role, or refuses the certificate.
// The server calls it for every request, and in Recheck. Call SetIdentify before Serve.
func (s *Server) SetIdentify(identify func(*x509.Certificate) (api.Caller, error)) {
	s.callerFor = identify
}

// bySubject is the default of SetIdentify, for a server that knows no members. It takes every host for a server.
func bySubject(c *x509.Certificate) (api.Caller, error) {
	caller := api.Caller{Name: c.Subject.CommonName, Role: c.Subject.OrganizationalUnit[0]}
	if caller.IsHost() {
		caller.Role = api.ServerRole
	}
	return caller, nil
}

type callerKey struct{}

// NewServer returns a server that authenticates callers and passes their requests to mux. log receives the errors
// of connections; mux logs the requests.
func NewServer(host string, mux *api.Mux, log *slog.Logger) *Server {
	s := &Server{host: host, mux: mux, responses: newResponseCache(), callerFor: bySubject, now: time.Now}
	s.sender = func(r *http.Request, _ *api.Route) (api.Caller, string, error) {
		c, err := s.callerOf(r)
		return c, originOf(r), err
	}
	s.callers.conns = map[weak.Pointer[tls.Conn]]*certified{}
	s.guard.Report = func(r listener.Refusals) {
		log.Warn(r.String())
		api.EnterRefusedConnections(mux.Trail(), "api", r.Count, r.From, r.Reason)
	}
	paths := http.NewServeMux()
	paths.HandleFunc("POST /v1/{route...}", s.serveRequest)
	s.http = &http.Server{
		Handler:           paths,
		ConnContext:       s.identify,
		ReadHeaderTimeout: headerTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeader,
		ErrorLog:          stdlog.New(httpErrorLog{log}, "", 0),
	}
	return s
}

// Sibling returns a server for a further address of the same daemon. It has its own limits and connections, but answers
// the duplicate of a request that s has handled.
func (s *Server) Sibling(log *slog.Logger) *Server {
	sibling := NewServer(s.host, s.mux, log)
	sibling.responses, sibling.callerFor = s.responses, s.callerFor
	return sibling
}

// Serve accepts connections on l until Close is called. It uses TLS with config, or expects a unix socket if config is
// nil.
func (s *Server) Serve(l net.Listener, config *tls.Config) error {
	if config != nil {
		config = config.Clone()
		config.NextProtos = []string{"http/1.1"}
		l = s.guard.TLS(l, config)
	}
	err := s.http.Serve(l)
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return fmt.Errorf("serve the control API on %s: %w", l.Addr(), err)
}

// Close closes all listeners and connections.
func (s *Server) Close() error { return s.http.Close() }

func userName(uid uint32) string {
	if uid == 0 {
		return "root"
	}
	return fmt.Sprintf("uid-%d", uid) // tests run the daemon as an ordinary user
}

func (s *Server) callerOf(r *http.Request) (api.Caller, error) {
	if c, ok := r.Context().Value(callerKey{}).(api.Caller); ok {
		return onBehalfOf(c, r.Header.Get(callerHeader))
	}
	if r.TLS == nil || len(r.TLS.PeerCertificates) == 0 {
		return api.Caller{}, api.Refusef("permission-denied", "the caller is not authenticated")
	}
	c, err := s.Authenticate(r.TLS.PeerCertificates[0])
	if err == nil && r.Header.Get(callerHeader) != "" {
		return c, api.Refusef("permission-denied", "only root at the unix socket may send a request for another user")
	}
	return c, err
}

// Authenticate returns the caller whom a certificate stands for. Its signature must have been verified with the site's
// CA.
func (s *Server) Authenticate(leaf *x509.Certificate) (api.Caller, error) {
	if len(leaf.Subject.OrganizationalUnit) != 1 {
		return api.Caller{}, api.Refusef("permission-denied",
			"the certificate of %s names no role", leaf.Subject.CommonName)
	}
	c, err := s.callerFor(leaf)
	if err != nil {
		return c, err
	}
	return c, s.checkDates(c, leaf)
}

// onBehalfOf returns the user that root names in header, or root if header is empty. The user cannot be a host:
// only a certificate proves that.
func onBehalfOf(root api.Caller, header string) (api.Caller, error) {
	if header == "" {
		return root, nil
	}
	values, err := url.ParseQuery(header)
	user := api.Caller{Name: values.Get("name"), Role: values.Get("role")}
	if err != nil || user.Name == "" || user.Role == "" || user.IsHost() {
		return root, api.Refusef("permission-denied",
			"%s %.80q: want the name and the role of a user", callerHeader, header)
	}
	return user, nil
}

// checkDates returns an error if a user's certificate is outside its validity period. The dates of a host's certificate
// are ignored, because its guests depend on it and clocks can be wrong.
func (s *Server) checkDates(c api.Caller, leaf *x509.Certificate) error {
	const day = "2006-01-02 15:04 MST"
	now := s.now()
	clock := fmt.Sprintf("the clock of %s shows %s", s.host, now.UTC().Format(day))
	switch {
	case c.IsHost():
		return nil
	case now.After(leaf.NotAfter):
		return api.Refusef("invalid-certificate",
			"the certificate of %s expired on %s, and %s: run `bumpless user login`, "+
				"issue a new certificate (`bumpless pki issue`), or correct the clock", c.Name,
			leaf.NotAfter.UTC().Format(day), clock)
	case now.Before(leaf.NotBefore):
		return api.Refusef("invalid-certificate",
			"the certificate of %s is not valid before %s, and %s: correct the clock", c.Name,
			leaf.NotBefore.UTC().Format(day), clock)
	}
	return nil
}

// serveRequest authenticates the caller, reads the request and passes it to the Mux.
func (s *Server) serveRequest(w http.ResponseWriter, r *http.Request) {
	route, kind := s.mux.Lookup(r.PathValue("route"))
	if route == nil {
		http.NotFound(w, r)
		return
	}
	s.track(r, kind == api.KindEndpoint)
	caller, origin, err := s.sender(r, route)
	if err == nil {
		err = route.Allow(caller) // the Mux checks it too; this avoids reading the body
	}
	if err == nil && s.admit != nil {
		var release func()
		if release, err = s.admit(caller, r); err == nil {
			defer release()
		}
	}
	var request []byte
	if err == nil {
		request, err = readRequest(w, r)
	}
	session := s.mux.As(caller).From(origin)
	if err != nil {
		session.Reject(r.Context(), route, err)
		s.answered(w, r)
		fail(w, err)
		return
	}
	switch kind {
	case api.KindEndpoint:
		id := r.Header.Get(requestID)
		if route.LargeResponse {
			id = ""
		}
		response, err := s.responses.once(caller.Role+" "+caller.Name+" "+route.Name, id, func() ([]byte, error) {
			// Do not cancel the handler if this connection closes. The same request may have arrived over the other LAN
			// too, and be waiting for the same response.
			ctx := context.WithoutCancel(r.Context())
			if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
				ctx = api.WithCertificate(ctx, r.TLS.PeerCertificates[0])
			}
			return session.Call(ctx, route, request)
		})
		w.Header().Set(ticketHeader, s.responses.ticket())
		if s.answered(w, r); err == errStaleTicket {
			w.WriteHeader(http.StatusPreconditionRequired)
			return
		} else if err != nil {
			fail(w, err)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(response) // fails only if the caller has disconnected
	case api.KindWatch:
		if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 { // a certificate that only expires ends no operation
			leaf := r.TLS.PeerCertificates[0]
			session = session.Revocable(func() bool { _, err := s.callerFor(leaf); return err != nil })
		}
		serveWatch(w, r, session, route, request)
	case api.KindStream:
		serveStream(w, r, session, route, request)
	}
}

// originOf returns the way by which a request has arrived. Only the serial console of an appliance sends requests in
// another user's name.
func originOf(r *http.Request) string {
	switch {
	case r.TLS != nil:
		return r.RemoteAddr
	case r.Header.Get(callerHeader) != "":
		return api.OriginConsole
	}
	return api.OriginSocket
}

func readRequest(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	request, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBody))
	var long *http.MaxBytesError
	switch {
	case errors.As(err, &long):
		return nil, api.Refusef("malformed", "%s", tooLongMessage)
	case err != nil:
		return nil, api.Refusef("malformed", "invalid request: %v", err)
	}
	return request, nil
}

// failedCode is the error code on the wire for a failure, as opposed to a refusal.
const failedCode = "failed"

// fail writes err as an HTTP error response. A Refusal keeps its code.
func fail(w http.ResponseWriter, err error) {
	var refusal *api.Refusal
	status := http.StatusConflict
	if !errors.As(err, &refusal) {
		refusal, status = &api.Refusal{Code: failedCode, Text: api.ErrorText(err)}, http.StatusInternalServerError
	}
	switch refusal.Code {
	case "permission-denied", api.InvalidCertificate, api.NotAMember:
		status = http.StatusForbidden
	case "malformed":
		status = http.StatusBadRequest
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(refusal) // fails only if the caller has disconnected
}
