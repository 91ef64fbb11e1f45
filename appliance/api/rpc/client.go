package rpc

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"bumpless/appliance/api"
)

// Client sends requests to one host's daemon, over any of the host's LANs.
type Client struct {
	name  string
	paths []*path
	// These paths appear in error messages. socket is "" for a remote host. cert and ca are the caller's certificate
	// and the CA certificate, and may be "".
	socket, cert, ca string

	ticket atomic.Pointer[ticket] // from the last response, or nil
}

// ticket is a ticket of the daemon's responseCache.
type ticket struct {
	text     string
	received time.Time
}

const (
	// hedgeAfter is how long the client waits for a response before it sends a duplicate over the next path. A working
	// LAN responds in a few milliseconds, or in 100 ms if the host's CPUs are busy.
	hedgeAfter = 200 * time.Millisecond
	// attemptsPerPath limits how often one request is sent over the same network path. Repeats help on flapping links:
	// TCP backs off its retransmissions, but a new connection starts immediately.
	attemptsPerPath = 4
	// ticketLifetime is how long a client uses a ticket. It is far below responseCacheTTL, so few tickets are stale.
	ticketLifetime = 5 * time.Second
	// maxTickets limits how often a request is sent again with a new ticket.
	maxTickets = 3
)

// NewClient returns a client for the named host. addresses lists the host's IP addresses, LAN A first.
func NewClient(host string, addresses []string, port int, config *tls.Config) *Client {
	config = config.Clone()
	config.ServerName = host
	c := &Client{name: host}
	for _, a := range addresses {
		c.paths = append(c.paths, newPath(net.JoinHostPort(a, strconv.Itoa(port)), config))
	}
	return c
}

// WithHedge lengthens the delay before a duplicate request to d, so that the client waits longer for slow hosts. It
// returns c.
func (c *Client) WithHedge(d time.Duration) *Client {
	for _, p := range c.paths {
		p.hedge = max(hedgeAfter, d)
	}
	return c
}

// WithFiles sets the certificate file names that error messages show. It returns c.
func (c *Client) WithFiles(cert, ca string) *Client {
	c.cert, c.ca = cert, ca
	return c
}

// NewLocalClient returns a client for this host's daemon at the given unix socket.
func NewLocalClient(socket string) *Client {
	return &Client{
		name:   "this host",
		socket: socket,
		paths: []*path{plainPath(func(ctx context.Context) (net.Conn, error) {
			var d net.Dialer
			return d.DialContext(ctx, "unix", socket)
		})},
	}
}

// NewLocalClientAs is NewLocalClient for a front end that runs as root and has authenticated its user. The daemon
// authorises and logs each request as a request of that user.
func NewLocalClientAs(socket string, user api.Caller) *Client {
	c := NewLocalClient(socket)
	c.paths[0].header = http.Header{callerHeader: {url.Values{"name": {user.Name}, "role": {user.Role}}.Encode()}}
	return c
}

// Role returns the role that was passed to NewLocalClientAs, or "" for any other client.
func (c *Client) Role() string {
	user, _ := url.ParseQuery(c.paths[0].header.Get(callerHeader)) // NewLocalClientAs has encoded it
	return user.Get("role")
}

// NewAbsentClient returns a client for a host that is not in the configuration. Every call fails.
func NewAbsentClient(host string) *Client {
	return &Client{name: host, paths: []*path{plainPath(func(context.Context) (net.Conn, error) {
		return nil, errors.New("that host is not in this host's configuration; check `bumpless config show`")
	})}}
}

// plainPath returns a path that connects with dial and uses no TLS.
func plainPath(dial func(context.Context) (net.Conn, error)) *path {
	client := &http.Client{Transport: &http.Transport{
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) },
		DisableKeepAlives: true,
	}}
	return &path{url: "http://bumpless/v1/", hedge: hedgeAfter, http: client, urgent: client, longLived: client}
}

// Fresh returns a client for the same host with connections of its own, which present the newest certificate.
func (c *Client) Fresh() *Client {
	fresh := &Client{name: c.name}
	for _, p := range c.preferredPaths() {
		if p.config != nil {
			p = newPath(p.address, p.config)
		}
		fresh.paths = append(fresh.paths, p)
	}
	return fresh
}

// Paths returns the status of each network path to the host.
func (c *Client) Paths() (list []api.PathStatus) {
	for _, p := range c.paths {
		list = append(list, p.status())
	}
	return list
}

// Uses reports whether the daemon has authenticated with the certificate that has this serial number.
func (c *Client) Uses(serial string) bool {
	return slices.ContainsFunc(c.paths, func(p *path) bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.serial == serial && serial != ""
	})
}

// preferredPaths returns the network paths to the host, starting with those whose last request got a complete response.
func (c *Client) preferredPaths() (list []*path) {
	var suspected []*path
	for _, p := range c.paths {
		if p.suspected() {
			suspected = append(suspected, p)
		} else {
			list = append(list, p)
		}
	}
	return append(list, suspected...)
}

// Ping probes all paths concurrently, so that the next request uses a working path. It returns the first response, or
// an error if no path responds before ctx ends.
func (c *Client) Ping(ctx context.Context) (api.Pong, error) {
	type outcome struct {
		answer
		err error
	}
	outcomes := make(chan outcome, len(c.paths))
	for _, p := range c.paths {
		go func() {
			a, err := p.ping(ctx)
			outcomes <- outcome{a, err}
		}()
	}
	var errs []error
	var pong api.Pong
	answered := false
	for range c.paths {
		o := <-outcomes
		if o.err == nil && !answered {
			if o.err = c.responseError(api.PeerPing.Route, o.answer); o.err == nil {
				o.err = json.Unmarshal(o.body, &pong)
			}
			answered = o.err == nil
		}
		errs = append(errs, o.err)
	}
	if answered {
		return pong, nil
	}
	return pong, c.connectionError(api.PeerPing.Route, errors.Join(errs...))
}

// roundTrip sends a request over the best path, and sends duplicates over the other paths if the response is late. It
// returns the first response and drops the connections that did not respond. The server handles the duplicates only
// once (see responseCache). unanswered counts the copies that may have reached the daemon, but have no response.
func (c *Client) roundTrip(
	ctx context.Context, route *api.Route, id string, body []byte,
) (_ answer, unanswered int, _ error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type outcome struct {
		answer
		err  error
		path int
	}
	paths, most := c.preferredPaths(), 1
	if c.socket == "" {
		most = attemptsPerPath * len(c.paths)
	}
	outcomes, sent, open := make(chan outcome, most), 0, 0
	send := func() {
		i := sent % len(paths)
		sent, open, unanswered = sent+1, open+1, unanswered+1
		go func() {
			a, err := paths[i].exchange(ctx, route, id, body)
			outcomes <- outcome{a, err, i}
		}()
	}
	send()
	hedge := time.NewTicker(paths[0].hedgeDelay())
	defer hedge.Stop()
	errs := make([]error, len(paths)) // the first error of each path
	for {
		select {
		case o := <-outcomes:
			if o.err == nil {
				c.ticket.Store(&ticket{o.ticket, time.Now()})
				return o.answer, unanswered - 1, nil
			}
			if failed, ok := errors.AsType[*net.OpError](o.err); ok && failed.Op == "dial" {
				unanswered--
			}
			open--
			if errs[o.path] == nil {
				errs[o.path] = o.err
			}
			if sent < len(paths) {
				send()
			} else if open == 0 {
				return answer{}, unanswered, errors.Join(errs...)
			}
		case <-hedge.C:
			if sent < most {
				send()
			}
		}
	}
}

// responseError returns the error that a response carries, or nil if the request succeeded.
func (c *Client) responseError(route *api.Route, a answer) error {
	if a.status == http.StatusOK {
		return nil
	}
	var refusal api.Refusal
	if json.Unmarshal(a.body, &refusal) != nil || refusal.Text == "" {
		return fmt.Errorf("%s on %s: HTTP status %s", route.Name, c.name, a.text)
	}
	if refusal.Code == failedCode {
		return fmt.Errorf("%s on %s: %s", route.Name, c.name, refusal.Text)
	}
	return &refusal
}

var _ api.Conn = (*Client)(nil)

// newID returns the ID for a request. needsTicket is true if the daemon will not handle it, but only issue a ticket.
func (c *Client) newID(route *api.Route) (id string, needsTicket bool) {
	if c.socket != "" || route.Repeatable() { // a request over a socket is sent once
		return rand.Text(), false
	}
	if t := c.ticket.Load(); t != nil && time.Since(t.received) < ticketLifetime {
		return t.text + "/" + rand.Text(), false
	}
	return "/" + rand.Text(), true
}

// Call implements api.Conn. The daemon handles the request at most once, unless its route is Repeatable.
func (c *Client) Call(ctx context.Context, route *api.Route, request []byte) ([]byte, error) {
	for tickets := 1; ; tickets++ {
		id, needsTicket := c.newID(route)
		a, unanswered, err := c.roundTrip(ctx, route, id, request)
		inDoubt := unanswered > 0 && !needsTicket && !route.Repeatable()
		if a.status == http.StatusPreconditionRequired {
			if err = errStaleTicket; !inDoubt && tickets < maxTickets {
				continue
			}
		}
		switch {
		case err != nil && inDoubt && route.Effect != api.EffectInternal && c.socket == "" && c.certificateError(err) == nil:
			return nil, fmt.Errorf("the request may have been carried out, so check `bumpless status` before you "+
				"repeat it: %w", c.connectionError(route, err))
		case err != nil:
			return nil, c.connectionError(route, err)
		case a.status != http.StatusOK:
			return nil, c.responseError(route, a)
		}
		return a.body, nil
	}
}
