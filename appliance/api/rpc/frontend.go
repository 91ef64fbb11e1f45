package rpc

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"sync"

	"bumpless/appliance/api"
)

// frontendHeader has the URL-encoded token and origin of the user for whom a front end sends a request.
const frontendHeader = "Bumpless-Frontend"

// NewFrontendClient returns a client for a front end's process. dial connects to a server from NewFrontendServer. token
// identifies the user to that server, and origin is the user's network address. Both may be empty.
func NewFrontendClient(dial func(context.Context) (net.Conn, error), token, origin string) *Client {
	p := plainPath(dial)
	p.header = http.Header{frontendHeader: {url.Values{"token": {token}, "origin": {origin}}.Encode()}}
	return &Client{name: "this host", socket: "the daemon's socket", paths: []*path{p}}
}

// NewFrontendServer returns a server for the process of the named front end, which is not trusted. authenticate alone
// decides who sends a request. It gets the route, so that it can confine a token to some routes.
func NewFrontendServer(
	name string, mux *api.Mux, log *slog.Logger, authenticate func(token string, r *api.Route) (api.Caller, error),
) *Server {
	s := NewServer("", mux, log)
	s.sender = func(r *http.Request, route *api.Route) (api.Caller, string, error) {
		values, _ := url.ParseQuery(r.Header.Get(frontendHeader)) // a malformed header has no valid token
		origin := name
		if from := values.Get("origin"); from != "" {
			origin = fmt.Sprintf("%s %.60s", name, from)
		}
		c, err := authenticate(values.Get("token"), route)
		return c, origin, err
	}
	s.admit = (&shares{open: map[api.Caller]int{}}).admit
	// The daemon limits the rate of the process's connections, so each request must need a connection.
	s.http.SetKeepAlivesEnabled(false)
	// A front end sends no duplicates, and its users must not be able to fill the daemon's memory with responses.
	s.responses = nil
	return s
}

// Limits of the requests in progress that one front end sends for one caller. No caller can occupy all of the process's
// connections. A user's share covers all event streams of the web page.
const (
	maxForUser, maxForStrangers, maxForProcess = 80, 32, 4
	// maxBodyWithoutUser is in bytes. It leaves room for the requests of a host that joins.
	maxBodyWithoutUser = 128 << 10
)

// shares counts the requests in progress of each caller.
type shares struct {
	mu   sync.Mutex
	open map[api.Caller]int
}

// admit returns a refusal if c has used up its share. Otherwise the caller must call release after the request.
func (s *shares) admit(c api.Caller, r *http.Request) (release func(), err error) {
	limit := maxForStrangers
	switch {
	case c.IsUser():
		limit = maxForUser
	case r.ContentLength < 0 || r.ContentLength > maxBodyWithoutUser:
		return nil, api.Refusef("malformed", "a request without a user must state a length of at most 128 KiB")
	case c.Role == api.FrontendRole:
		limit = maxForProcess
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open[c] >= limit {
		return nil, api.Refusef("busy", "too many requests are in progress: try again later")
	}
	s.open[c]++
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.open[c]--; s.open[c] == 0 {
			delete(s.open, c)
		}
	}, nil
}
