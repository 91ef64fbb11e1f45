package rpc

import (
	"bufio"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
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
			if o.err = c.refused("host/ping", o.answer); o.err == nil {
				o.err = json.Unmarshal(o.body, &pong)
			}
			answered = o.err == nil
		}
		errs = append(errs, o.err)
	}
	if answered {
		return pong, nil
	}
	return pong, c.unreached("host/ping", errors.Join(errs...))
}

// ask sends a request over the best path, and over the others too when no answer comes
// soon. The first answer counts; connections that did not answer are dropped. The
// server carries the copies of a request out once (see replays).
func (c *Client) ask(ctx context.Context, verb string, body []byte) (answer, error) {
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
			a, err := paths[i].exchange(ctx, verb, id, body)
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
func (c *Client) refused(verb string, a answer) error {
	if a.status == http.StatusOK {
		return nil
	}
	var refusal api.Refusal
	if json.Unmarshal(a.body, &refusal) != nil || refusal.Text == "" {
		return fmt.Errorf("%s on %s: HTTP status %s", verb, c.name, a.text)
	}
	if refusal.Code == "failed" {
		return fmt.Errorf("%s on %s: %s", verb, c.name, refusal.Text)
	}
	return &refusal
}

func call[Out any](ctx context.Context, c *Client, verb string, in any) (Out, error) {
	var out Out
	body, err := json.Marshal(in)
	if err != nil {
		return out, fmt.Errorf("%s on %s: %w", verb, c.name, err)
	}
	a, err := c.ask(ctx, verb, body)
	if err != nil {
		return out, c.unreached(verb, err)
	}
	if err := c.refused(verb, a); err != nil {
		return out, err
	}
	if err := json.Unmarshal(a.body, &out); err != nil {
		return out, fmt.Errorf("%s on %s: the answer: %w", verb, c.name, err)
	}
	return out, nil
}

// Status implements Backend, as do the methods below.
func (c *Client) Status(ctx context.Context) (api.Status, error) {
	return call[api.Status](ctx, c, "status", api.Nothing{})
}

// Move begins a move. The caller is who the connection proves.
func (c *Client) Move(ctx context.Context, _ api.Caller, r api.MoveRequest) (api.Accepted, error) {
	return call[api.Accepted](ctx, c, "move", r)
}

// Drain takes a host out of service.
func (c *Client) Drain(ctx context.Context, _ api.Caller, r api.HostRequest) (api.Accepted, error) {
	return call[api.Accepted](ctx, c, "drain", r)
}

// Resume takes a host back into service.
func (c *Client) Resume(ctx context.Context, _ api.Caller, r api.HostRequest) (api.Accepted, error) {
	return call[api.Accepted](ctx, c, "resume", r)
}

// Init begins the site's log on the called host.
func (c *Client) Init(ctx context.Context, _ api.Caller, r api.InitRequest) (api.Accepted, error) {
	return call[api.Accepted](ctx, c, "init", r)
}

// Member changes which hosts belong to the site.
func (c *Client) Member(ctx context.Context, _ api.Caller, r api.MemberRequest) (api.Accepted, error) {
	return call[api.Accepted](ctx, c, "member", r)
}

// Revoke makes every daemon refuse a certificate.
func (c *Client) Revoke(ctx context.Context, _ api.Caller, r api.RevokeRequest) (api.Accepted, error) {
	return call[api.Accepted](ctx, c, "revoke", r)
}

// Explain asks why.
func (c *Client) Explain(ctx context.Context, r api.ExplainRequest) ([]api.Explanation, error) {
	return call[[]api.Explanation](ctx, c, "explain", r)
}

// Advise asks what should be moved now.
func (c *Client) Advise(ctx context.Context) (api.Advice, error) {
	return call[api.Advice](ctx, c, "advise", api.Nothing{})
}

// Events asks for what happened.
func (c *Client) Events(ctx context.Context, r api.EventsRequest) ([]api.Event, error) {
	return call[[]api.Event](ctx, c, "events", r)
}

// Progress follows a move.
func (c *Client) Progress(ctx context.Context, r api.ProgressRequest, tell func(api.Progress)) error {
	return eachLine(ctx, c, "progress", r, tell, endOfProgress)
}

// LocalProgress follows gateways on the called host.
func (c *Client) LocalProgress(ctx context.Context, r api.ProgressRequest, tell func(api.Progress)) error {
	return eachLine(ctx, c, "host/progress", r, tell, endOfProgress)
}

// Trace records a guest of the called host. The caller is who the connection
// proves.
func (c *Client) Trace(ctx context.Context, _ api.Caller, r api.TraceRequest, tell func(api.TraceLine)) error {
	return eachLine(ctx, c, "trace", r, tell, func(l api.TraceLine) (bool, string) { return l.Final, failure(l.Phase, l.Reason) })
}

func endOfProgress(p api.Progress) (final bool, failed string) {
	return p.Final, failure(p.Phase, p.Reason)
}

// failure that a line tells, "" for none.
func failure(phase, reason string) string {
	if phase != "error" {
		return ""
	}
	return reason
}

// follow begins an answer that comes line by line. Nobody can tell one that is slow from
// one that is lost, so it goes over one path: one that has just answered a question.
func (c *Client) follow(ctx context.Context, verb string, in any) (*http.Response, error) {
	body, err := json.Marshal(in)
	if err != nil {
		return nil, fmt.Errorf("%s on %s: %w", verb, c.name, err)
	}
	if len(c.paths) > 1 {
		if _, err := c.Status(ctx); err != nil {
			return nil, err
		}
	}
	p := c.inOrder()[0]
	response, err := p.post(ctx, p.followed, verb, rand.Text(), body)
	if err != nil {
		return nil, c.unreached(verb, err)
	}
	if response.StatusCode == http.StatusOK {
		return response, nil
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, maxBody))
	if err != nil {
		return nil, c.unreached(verb, err)
	}
	return nil, c.refused(verb, answer{status: response.StatusCode, text: response.Status, body: text})
}

// eachLine hands on lines of JSON until the last one; end says whether a line is
// it, or tells of a failure.
func eachLine[Line any](ctx context.Context, c *Client, verb string, r any, tell func(Line), end func(Line) (final bool, failed string)) error {
	response, err := c.follow(ctx, verb, r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	lines := bufio.NewScanner(response.Body)
	lines.Buffer(make([]byte, 0, 64<<10), maxBody)
	for lines.Scan() {
		var l Line
		if err := json.Unmarshal(lines.Bytes(), &l); err != nil {
			return fmt.Errorf("%s on %s: %w", verb, c.name, err)
		}
		final, failed := end(l)
		if failed != "" {
			return errors.New(failed)
		}
		tell(l)
		if final {
			return nil
		}
	}
	if err := lines.Err(); err != nil {
		return fmt.Errorf("%s on %s: %w", verb, c.name, err)
	}
	return fmt.Errorf("%s on %s: %w", verb, c.name, io.ErrUnexpectedEOF)
}

// Commit tells the move's destination that its source has committed.
func (c *Client) Commit(ctx context.Context, r api.CommitRequest) (api.CommitAnswer, error) {
	return call[api.CommitAnswer](ctx, c, "host/commit", r)
}

// Sleep has the called host switch itself off, if it is empty and nobody needs it.
func (c *Client) Sleep(ctx context.Context) error {
	_, err := call[api.Nothing](ctx, c, "host/sleep", api.Nothing{})
	return err
}

// Lease asks the leader for a lease.
func (c *Client) Lease(ctx context.Context, r api.LeaseRequest) (api.LeaseAnswer, error) {
	return call[api.LeaseAnswer](ctx, c, "host/lease", r)
}

// Propose enters a command through the leader.
func (c *Client) Propose(ctx context.Context, r api.ProposeRequest) (api.ProposeAnswer, error) {
	return call[api.ProposeAnswer](ctx, c, "host/propose", r)
}

// Capabilities of the called host.
func (c *Client) Capabilities(ctx context.Context) (json.RawMessage, error) {
	return call[json.RawMessage](ctx, c, "host/capabilities", api.Nothing{})
}
