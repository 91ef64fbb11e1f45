// Package enrol is the front end for callers who have no certificate yet: a machine that joins the site, and a user who
// logs in. It relays the requests in api.EnrolmentRoutes to the daemon, and limits their rate.
//
// Neither side trusts it. Its TLS certificate proves nothing, and only hides the messages from passive listeners.
package enrol

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/frontend"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/identity/enrolment"
	"bumpless/migrate/listener"
)

// Name is the name of this front end.
const Name = "enrolment"

// Program is the child process.
var Program = frontend.Relay(Name, Run)

// Settings is what the daemon passes to the child process. The files of the process are its TCP listeners.
type Settings struct {
	Identity frontend.Identity `json:"identity"`
	// Interfaces has the index of the interface of each address, so that a new interface restarts the process.
	Interfaces map[string]int `json:"interfaces"`
}

// Each limit applies to one source address, so a stranger locks no other address out.
const (
	requestInterval, requestBurst = time.Second, 10
	maxConnections                = 8
	// maxRequests bounds the requests that the daemon is handling. All strangers share a limit there.
	maxRequests = 2
	// maxSources bounds the number of addresses whose rate is remembered.
	maxSources = 4096
	// ioTimeout bounds the time for which a connection sends or receives.
	ioTimeout = 10 * time.Second
)

// Run serves until ctx ends or a listener fails.
func Run(ctx context.Context, env frontend.Env[Settings]) error {
	certificate, err := env.Settings.Identity.Certificate()
	if err != nil {
		return err
	}
	config := &tls.Config{Certificates: []tls.Certificate{certificate}, MinVersion: tls.VersionTLS13}
	guard := &listener.Guard{Report: func(r listener.Refusals) { env.Log.Warn(r.String()) }}
	server := newServer(env.Conn)
	defer server.Close()
	failed := make(chan error, len(env.Files))
	for _, f := range env.Files {
		l, err := net.FileListener(f)
		if err != nil {
			return err
		}
		go func() { failed <- server.Serve(guard.TLS(l, config)) }()
	}
	select {
	case <-ctx.Done():
		return nil
	case err := <-failed:
		return err
	}
}

type relay struct {
	conn func(token, origin string) api.Conn

	mu          sync.Mutex
	paces       map[netip.Addr]*clock.Pace
	connections map[netip.Addr]int
	requests    map[netip.Addr]int
}

func newServer(conn func(token, origin string) api.Conn) *http.Server {
	r := &relay{conn: conn, connections: map[netip.Addr]int{}, requests: map[netip.Addr]int{}}
	mux := http.NewServeMux()
	for _, route := range api.EnrolmentRoutes {
		mux.HandleFunc("POST /v1/"+route.Name, func(w http.ResponseWriter, post *http.Request) { r.serve(w, post, route) })
	}
	server := &http.Server{
		Handler: mux, ConnState: r.count, MaxHeaderBytes: 4 << 10,
		ReadTimeout: ioTimeout, WriteTimeout: api.CallTimeout + ioTimeout,
		ErrorLog: log.New(io.Discard, "", 0), // a stranger could fill the log
	}
	server.SetKeepAlivesEnabled(false)
	return server
}

func sourceOf(address string) netip.Addr {
	a, _ := netip.ParseAddrPort(address) // it is the address of a TCP connection
	return a.Addr().Unmap()
}

// count closes a new connection if its source has too many.
func (r *relay) count(c net.Conn, state http.ConnState) {
	source := sourceOf(c.RemoteAddr().String())
	r.mu.Lock()
	defer r.mu.Unlock()
	switch state {
	case http.StateNew:
		if r.connections[source]++; r.connections[source] > maxConnections {
			go c.Close() // closing the TLS layer can block
		}
	case http.StateClosed:
		if r.connections[source]--; r.connections[source] == 0 {
			delete(r.connections, source)
		}
	}
}

// admit reports whether the source may send one more request, and counts the request if so. The caller must
// then call done.
func (r *relay) admit(source netip.Addr) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.paces[source] == nil {
		if r.paces == nil || len(r.paces) >= maxSources {
			r.paces = map[netip.Addr]*clock.Pace{} // the daemon limits the rate of this process too
		}
		r.paces[source] = &clock.Pace{Every: requestInterval, Burst: requestBurst}
	}
	if r.requests[source] >= maxRequests || r.paces[source].Take() != 0 {
		return false
	}
	r.requests[source]++
	return true
}

// done ends a request. A free request does not count towards the source's rate.
func (r *relay) done(source netip.Addr, free bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.requests[source]--; r.requests[source] == 0 {
		delete(r.requests, source)
	}
	if pace := r.paces[source]; free && pace != nil {
		pace.Return()
	}
}

// noUser is the token of every request. An empty token would give a request the front end's own role.
const noUser = "none"

func (r *relay) serve(w http.ResponseWriter, post *http.Request, route *api.Route) {
	response, err := r.call(w, post, route)
	w.Header().Set("Content-Type", "application/json")
	if err != nil {
		refusal, refused := errors.AsType[*api.Refusal](err)
		status := http.StatusForbidden
		if !refused {
			status, refusal = http.StatusInternalServerError, &api.Refusal{Text: err.Error()}
		}
		w.WriteHeader(status)
		response, _ = json.Marshal(refusal) // it has only strings
	}
	_, _ = w.Write(response) // the caller repeats a request whose response is lost
}

func (r *relay) call(w http.ResponseWriter, post *http.Request, route *api.Route) ([]byte, error) {
	request, err := io.ReadAll(http.MaxBytesReader(w, post.Body, enrolment.MaxBody))
	switch {
	case err != nil:
		return nil, api.Refusef("malformed", "invalid request: %v", err)
	case !r.admit(sourceOf(post.RemoteAddr)):
		return nil, api.Refusef(api.RateLimited, "this address has sent too many requests: try again later")
	}
	// The daemon finishes a request whose sender has gone, so the request must count until then.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(post.Context()), api.CallTimeout)
	defer cancel()
	response, err := r.conn(noUser, post.RemoteAddr).Call(ctx, route, request)
	// A download is free, because the source has a token, and the host paces the parts.
	r.done(sourceOf(post.RemoteAddr), err == nil && route == api.GetRelease.Route)
	return response, err
}
