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
	"time"

	"bumpless/appliance/api"
)

// Client talks to one host's daemon, over any of its LANs.
type Client struct {
	name  string
	paths []*path
	// For errors: the unix socket, "" for a host elsewhere; the caller's own
	// certificate, and that of the authority, "" where there is no need to name them.
	socket, cert, ca string
}

const (
	// hedgeAfter: a request without an answer goes out once more after that long, over
	// the next path. A LAN that works answers in a few milliseconds, or in a hundred on a
	// host whose CPUs are taken.
	hedgeAfter = 200 * time.Millisecond
	// attemptsPerPath bounds the copies of a request. The later ones are for links that
	// come and go: TCP repeats what was lost more and more rarely, a new connection begins
	// at once.
	attemptsPerPath = 4
)

// NewClient makes a client for a host by its addresses, LAN A first.
func NewClient(host string, addresses []string, port int, config *tls.Config) *Client {
	config = config.Clone()
	config.ServerName = host
	c := &Client{name: host}
	for _, a := range addresses {
		c.paths = append(c.paths, newPath(net.JoinHostPort(a, strconv.Itoa(port)), config))
	}
	return c
}

// WithElection makes the client as patient as the site's hosts are slow: election is how long
// a living leader may be silent.
func (c *Client) WithElection(election time.Duration) *Client {
	for _, p := range c.paths {
		p.hedge = max(hedgeAfter, election/4)
	}
	return c
}

// WithFiles names the files of the certificates, for errors.
func (c *Client) WithFiles(cert, ca string) *Client {
	c.cert, c.ca = cert, ca
	return c
}

// NewLocalClient talks to this host's daemon over its unix socket.
func NewLocalClient(socket string) *Client {
	return &Client{name: "this host", socket: socket, paths: []*path{through(func(ctx context.Context) (net.Conn, error) {
		var d net.Dialer
		return d.DialContext(ctx, "unix", socket)
	})}}
}

// NewLocalClientAs is NewLocalClient for a front end that runs as root and has authenticated its user. The daemon
// authorises and logs each request as one of that user.
func NewLocalClientAs(socket string, user api.Caller) *Client {
	c := NewLocalClient(socket)
	c.paths[0].onBehalfOf = url.Values{"name": {user.Name}, "role": {user.Role}}.Encode()
	return c
}

// NewAbsentClient stands for a host that the site file does not have: no call
// reaches it.
func NewAbsentClient(host string) *Client {
	return &Client{name: host, paths: []*path{through(func(context.Context) (net.Conn, error) {
		return nil, errors.New("this host's site file does not have it: put the same file on every host")
	})}}
}

// through is a path without TLS.
func through(dial func(context.Context) (net.Conn, error)) *path {
	client := &http.Client{Transport: &http.Transport{
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) },
		DisableKeepAlives: true,
	}}
	return &path{url: "http://bumpless/v1/", hedge: hedgeAfter, http: client, urgent: client, followed: client}
}

// Paths says how each path to the host does.
func (c *Client) Paths() (list []api.PathStatus) {
	for _, p := range c.paths {
		list = append(list, p.status())
	}
	return list
}

// Uses tells whether the daemon has proved itself by the certificate with that serial number.
func (c *Client) Uses(serial string) bool {
	return slices.ContainsFunc(c.paths, func(p *path) bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.serial == serial && serial != ""
	})
}

// inOrder are the paths, those first whose last exchange completed.
func (c *Client) inOrder() (list []*path) {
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

// Ping tries each path by itself, all at a time, so that the next request goes over one
// that works. It returns the first answer; it fails when no path has one before ctx ends.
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
			if o.err = c.refused(api.PeerPing.Route, o.answer); o.err == nil {
				o.err = json.Unmarshal(o.body, &pong)
			}
			answered = o.err == nil
		}
		errs = append(errs, o.err)
	}
	if answered {
		return pong, nil
	}
	return pong, c.unreached(api.PeerPing.Route, errors.Join(errs...))
}

// ask sends a request over the best path, and over the others too when no answer comes
// soon. The first answer counts; connections that did not answer are dropped. The
// server carries the copies of a request out once (see replays).
func (c *Client) ask(ctx context.Context, route *api.Route, body []byte) (answer, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type outcome struct {
		answer
		err  error
		path int
	}
	paths, id, most := c.inOrder(), rand.Text(), 1
	if c.socket == "" {
		most = attemptsPerPath * len(c.paths)
	}
	outcomes, sent, open := make(chan outcome, most), 0, 0
	send := func() {
		i := sent % len(paths)
		sent, open = sent+1, open+1
		go func() {
			a, err := paths[i].exchange(ctx, route, id, body)
			outcomes <- outcome{a, err, i}
		}()
	}
	send()
	hedge := time.NewTicker(paths[0].patience())
	defer hedge.Stop()
	errs := make([]error, len(paths)) // the first of each path
	for {
		select {
		case o := <-outcomes:
			if o.err == nil {
				return o.answer, nil
			}
			open--
			if errs[o.path] == nil {
				errs[o.path] = o.err
			}
			if sent < len(paths) {
				send()
			} else if open == 0 {
				return answer{}, errors.Join(errs...)
			}
		case <-hedge.C:
			if sent < most {
				send()
			}
		}
	}
}

// refused is the error in an answer, nil when there is none.
func (c *Client) refused(route *api.Route, a answer) error {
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

// Call implements api.Conn.
func (c *Client) Call(ctx context.Context, route *api.Route, request []byte) ([]byte, error) {
	a, err := c.ask(ctx, route, request)
	if err != nil {
		return nil, c.unreached(route, err)
	}
	if err := c.refused(route, a); err != nil {
		return nil, err
	}
	return a.body, nil
}
