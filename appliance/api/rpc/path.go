package rpc

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/host/lan"
	"bumpless/migrate/link"
)

// path is one way to a daemon: an address of it, or its socket.
type path struct {
	address string // "ip:port", "" of a socket
	url     string
	// onBehalfOf is the value of callerHeader, or "" to send none.
	onBehalfOf string
	// Each kind of request has connections of its own, and waits for no other kind: urgent
	// ones, answers that are followed for as long as they last, and all else.
	http, urgent, followed *http.Client

	// hedge is how long an answer may take at least before a copy of the request goes out.
	hedge time.Duration

	mu      sync.Mutex
	state   api.PathStatus
	last    time.Time // of the last exchange that completed
	suspect bool      // another path is to be preferred
	serial  string    // of the daemon's certificate, "" before the first answer
}

// answer to a request, whole.
type answer struct {
	status int
	text   string // of the status
	body   []byte
	serial string // of the answering daemon's certificate, "" of a socket
}

// requestID marks the copies of one request, see replays.
const requestID = "Bumpless-Request"

// callerHeader names the user for whom root sends a request over the unix socket, as a URL-encoded name and role.
const callerHeader = "Bumpless-Caller"

// maxAnswer bounds an answer that is not followed line by line, in bytes.
const maxAnswer = 16 * maxBody

// connsPerPath bounds the connections to one address, those that are being made
// included. Without a bound, hosts that are slow for a moment ask again by new
// connections, whose handshakes keep them slow: three emulated servers made 90 a second
// and never got to an answer.
const connsPerPath = 8 * attemptsPerPath

func newPath(address string, config *tls.Config) *path {
	client := func(most int) *http.Client {
		return &http.Client{Transport: &http.Transport{
			DialContext:     func(ctx context.Context, _, _ string) (net.Conn, error) { return lan.Dial(ctx, address) },
			TLSClientConfig: config, TLSHandshakeTimeout: headerWait, IdleConnTimeout: idleWait / 2,
			MaxConnsPerHost: most, MaxIdleConnsPerHost: connsPerPath,
		}}
	}
	return &path{address: address, url: "https://bumpless/v1/", hedge: hedgeAfter, state: api.PathStatus{Address: address},
		http: client(connsPerPath), urgent: client(connsPerPath), followed: client(0)} // what is followed is asked for once
}

// client for a request that has one answer.
func (p *path) client(route *api.Route) *http.Client {
	if route.Urgent {
		return p.urgent
	}
	return p.http
}

func (p *path) post(ctx context.Context, client *http.Client, route *api.Route, id string, body []byte) (*http.Response, error) {
	return p.send(ctx, client, route, body, http.Header{requestID: {id}})
}

// upgrade asks for a stream.
func (p *path) upgrade(ctx context.Context, route *api.Route, id string, body []byte) (*http.Response, error) {
	return p.send(ctx, p.followed, route, body, http.Header{requestID: {id}, "Connection": {"Upgrade"}, "Upgrade": {streamProtocol}})
}

func (p *path) send(ctx context.Context, client *http.Client, route *api.Route, body []byte, header http.Header) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, p.url+route.Name, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header = header
	if p.onBehalfOf != "" {
		header.Set(callerHeader, p.onBehalfOf)
	}
	response, err := client.Do(r)
	var failed *url.Error
	if errors.As(err, &failed) {
		err = failed.Err // the HTTP client's words about methods and addresses help nobody
	}
	return response, err
}

// exchange sends a request and reads the whole answer. Only that shows that a path
// works: on one that drops large frames, or all frames in one direction, a connection
// may well be made.
func (p *path) exchange(ctx context.Context, route *api.Route, id string, body []byte) (answer, error) {
	type outcome struct {
		answer
		err error
	}
	began, done := time.Now(), make(chan outcome, 1)
	open, drop := context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		a, err := p.whole(open, route, id, body)
		if open.Err() == nil {
			p.note(began, a, err, ctx.Err() != nil)
		}
		done <- outcome{a, err}
		drop()
	}()
	select {
	case o := <-done:
		return o.answer, o.err
	case <-ctx.Done():
	}
	time.AfterFunc(lateAnswers*p.hedge, drop)
	err := fmt.Errorf("no answer within %v", time.Since(began).Round(time.Millisecond))
	if p.address != "" {
		err = fmt.Errorf("%s: %w", p.address, err)
	}
	p.note(began, answer{}, err, true)
	return answer{}, err
}

// lateAnswers are waited for that many times as long as the usual ones, though nobody wants them any
// more: a request that is given up takes its connection along, and the handshakes of new ones keep a
// slow host slow.
const lateAnswers = 3

// whole answer to a request.
func (p *path) whole(ctx context.Context, route *api.Route, id string, body []byte) (answer, error) {
	response, err := p.post(ctx, p.client(route), route, id, body)
	if err != nil {
		return answer{}, err
	}
	defer response.Body.Close()
	a := answer{status: response.StatusCode, text: response.Status}
	if response.TLS != nil && len(response.TLS.PeerCertificates) > 0 {
		a.serial = link.Serial(response.TLS.PeerCertificates[0].SerialNumber)
	}
	if a.body, err = io.ReadAll(io.LimitReader(response.Body, maxAnswer+1)); err == nil && len(a.body) > maxAnswer {
		err = fmt.Errorf("the answer is longer than %d bytes", maxAnswer)
	}
	return a, err
}

// note the outcome of an exchange that began then. One that was silent may have been
// given up too early: another path is preferred, and no more is said. That stays so when its
// answer comes late.
func (p *path) note(began time.Time, a answer, err error, silent bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case err == nil:
		p.last, p.suspect, p.serial = time.Now(), p.suspect && silent, a.serial
		p.state.Up, p.state.Error = true, ""
		p.state.RoundTripMs = float64(time.Since(began).Microseconds()) / 1000
	case p.last.After(began): // a later exchange has completed
	case silent:
		p.suspect = p.suspect || time.Since(began) >= p.hedge
	default:
		p.suspect, p.state.Up, p.state.Error = true, false, err.Error()
	}
}

// patience is how long an answer may take before a copy of the request goes out: more on
// a path whose last answer took long. The copies of a request that was only slow end with
// their connections, and new ones cost a busy host the time that it does not have. It is
// bounded, since a path that was slow once may be dead now: a request for a lease has to go
// out over the other LAN soon enough.
func (p *path) patience() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	last := time.Duration(p.state.RoundTripMs * float64(time.Millisecond))
	return min(max(p.hedge, 2*last), 2*p.hedge)
}

func (p *path) suspected() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.suspect
}

// ping tries this path alone, and says what came back.
func (p *path) ping(ctx context.Context) (answer, error) {
	a, err := p.exchange(ctx, api.PeerPing.Route, "", []byte("{}"))
	if err != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.suspect, p.state.Up, p.state.Error = true, false, err.Error()
	}
	return a, err
}

func (p *path) status() api.PathStatus {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.state
	if !p.last.IsZero() {
		silent := time.Since(p.last).Seconds()
		s.LastContactS = &silent
	}
	return s
}
