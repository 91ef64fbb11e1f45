package web

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/frontend"
	"bumpless/appliance/host/clock"
	"bumpless/migrate/listener"
)

// Name is the name of this front end.
const Name = "web"

// Program is the child process that serves the web page.
var Program = frontend.Program(Name, Run)

// Settings is what the daemon passes to the child process.
type Settings struct {
	Identity frontend.Identity `json:"identity"`
	// Notice has the lines that are shown before a login.
	Notice     []string    `json:"notice"`
	OtherPages []OtherPage `json:"other_pages"`
}

// OtherPage is the web page of another host of the site.
type OtherPage struct {
	Host string `json:"host"`
	URL  string `json:"url"`
}

// Time limits for clients. They are long, because the host may be overloaded, and because eviction bounds the number of
// slow clients.
const (
	readTimeout  = 20 * time.Second
	writeTimeout = 20 * time.Second
	idleTimeout  = 2 * time.Minute
)

// server handles the requests of all browsers.
type server struct {
	settings Settings
	views    *frontend.Views
	conn     func(token, origin string) api.Conn
	log      *slog.Logger
	// ctx ends with the server.
	ctx context.Context

	connections connections
	streams     streams
	limits      limits

	uploads, downloads, largeReads slots
	// passwordTurns bounds the logins that wait in the daemon, which checks one password at a time. Otherwise strangers
	// could occupy all connections that the daemon grants this process.
	passwordTurns chan struct{}
}

func newServer(ctx context.Context, env frontend.Env[Settings]) *server {
	return &server{
		settings: env.Settings, views: env.Views, conn: env.Conn, log: env.Log, ctx: ctx,
		passwordTurns: make(chan struct{}, 2),
	}
}

// Run serves the web page until ctx ends.
func Run(ctx context.Context, env frontend.Env[Settings]) error {
	go reportExpiry(ctx, env)
	return newServer(ctx, env).serve(env.Listeners[0])
}

// reportExpiry raises the front end's alarm when its certificate has expired. The page stays available, because a user
// can still accept the certificate.
func reportExpiry(ctx context.Context, env frontend.Env[Settings]) {
	certificate, err := env.Settings.Identity.Certificate()
	if err != nil {
		return // serve returns this error
	}
	for more := true; more; more = clock.Pause(ctx, time.Minute) {
		problem := ""
		if time.Now().After(certificate.Leaf.NotAfter) {
			problem = "its certificate has expired; replace the files in management.tls"
		}
		env.Report(problem)
	}
}

// serve serves HTTPS on l until s.ctx ends.
func (s *server) serve(l net.Listener) error {
	certificate, err := s.settings.Identity.Certificate()
	if err != nil {
		return err
	}
	config := &tls.Config{
		Certificates: []tls.Certificate{certificate}, MinVersion: tls.VersionTLS13,
		// Each tab holds an event stream. Over HTTP/1.1, six tabs would use up a browser's connections.
		NextProtos: []string{"h2", "http/1.1"},
	}
	guard := &listener.Guard{Report: func(r listener.Refusals) { s.log.Warn(r.String()) }}
	h := &http.Server{
		Handler:           s.handler(),
		BaseContext:       func(net.Listener) context.Context { return s.ctx },
		ConnContext:       s.connections.add,
		ConnState:         s.connections.update,
		ReadHeaderTimeout: readTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    12 << 10,
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: 48, MaxReadFrameSize: 16 << 10, WriteByteTimeout: writeTimeout,
			MaxReceiveBufferPerConnection: 256 << 10, MaxReceiveBufferPerStream: 256 << 10,
			SendPingTimeout: 30 * time.Second,
		},
		ErrorLog: log.New(io.Discard, "", 0), // a stranger could fill the log; handler reports panics itself
	}
	defer context.AfterFunc(s.ctx, func() { h.Close() })()
	if err := h.Serve(guard.TLS(l, config)); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// policy is the Content-Security-Policy of every response. noVNC draws images from data: URLs.
const policy = "default-src 'none'; script-src 'self'; connect-src 'self'; img-src 'self' data:; " +
	"form-action 'self'; base-uri 'none'; frame-ancestors 'none'; style-src 'self'"

func (s *server) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /login", s.showLogin)
	mux.HandleFunc("POST /login", s.logIn)
	for _, name := range publicFiles {
		mux.HandleFunc("GET /static/"+name, serveStatic)
	}
	for pattern, handle := range routes {
		mux.Handle(pattern, s.loggedIn(handle))
	}
	mux.Handle("/", s.loggedIn(func(http.ResponseWriter, *request) error { return notFound("There is no such page.") }))
	protected := http.NewCrossOriginProtection().Handler(mux)

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			if fault := recover(); fault != nil {
				if fault != http.ErrAbortHandler {
					s.log.Error("a handler has panicked", "pattern", r.Pattern, "panic", fault)
				}
				panic(http.ErrAbortHandler)
			}
		}()
		// There is no Strict-Transport-Security, because an expired certificate would then lock every operator out.
		h := w.Header()
		h.Set("Content-Security-Policy", policy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "same-origin")
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Cache-Control", "no-store")
		setDeadlines(w, readTimeout+api.CallTimeout, readTimeout+api.CallTimeout+writeTimeout)
		if !s.connections.enter(r.Context()) {
			tooMany(w)
			return
		}
		defer s.connections.leave(r.Context())
		protected.ServeHTTP(w, r)
	})
}

// setDeadlines sets the time that is left for reading the request and for writing the response. 0 means no limit.
func setDeadlines(w http.ResponseWriter, read, write time.Duration) {
	after := func(d time.Duration) time.Time {
		if d == 0 {
			return time.Time{}
		}
		return time.Now().Add(d)
	}
	c := http.NewResponseController(w)
	// These calls fail only if the connection is closed, which the next read or write reports.
	_ = c.SetReadDeadline(after(read))
	_ = c.SetWriteDeadline(after(write))
}

func tooMany(w http.ResponseWriter) {
	w.Header().Set("Retry-After", "5")
	http.Error(w, "Too many requests. Wait a few seconds and try again.", http.StatusTooManyRequests)
}
