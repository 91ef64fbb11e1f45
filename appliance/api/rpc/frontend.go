package rpc

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"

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
	return s
}
