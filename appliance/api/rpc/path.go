package rpc

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/host/lan"
	"bumpless/migrate/link"
)

// path is one route to a daemon: one of its IP addresses, or its unix socket.
type path struct {
	address string // "ip:port", or "" for a unix socket
	url     string
	config  *tls.Config // nil for a unix socket
	// header is added to every request. It may be nil.
	header http.Header
	// Ordinary requests, urgent requests and long-lived responses (watches and streams) have separate connection pools,
	// so that they never wait for each other.
	http, urgent, longLived *http.Client

	// hedge is the minimum time to wait for a response before a duplicate of the request is sent.
	hedge time.Duration

	dialled dialled

	mu      sync.Mutex
	state   api.PathStatus
	last    time.Time // when the last exchange completed
	suspect bool      // prefer another path
	serial  string    // of the daemon's certificate; "" before the first response
}

// answer is a complete HTTP response.
type answer struct {
	status int
	text   string // the status line, such as "200 OK"
	body   []byte
	ticket string // see responseCache
	serial string // of the daemon's certificate; "" over a unix socket
}

// requestID is the HTTP header that identifies a request. It has the same value each time a client sends that request
// again, for example over the other LAN. See responseCache.
const requestID = "Bumpless-Request"

// callerHeader names the user for whom root sends a request over the unix socket, as a URL-encoded name and role.
const callerHeader = "Bumpless-Caller"

// maxResponse is the maximum size of a response in bytes. It does not apply to watches and streams.
const maxResponse = 16 * maxBody

// connsPerPath limits the connections to one address, including those being established. Without a limit, clients retry
// a slow host over new connections, whose TLS handshakes keep it slow: three emulated servers opened 90 connections a
// second and never got a response.
const connsPerPath = 8 * attemptsPerPath

func newPath(address string, config *tls.Config) *path {
	p := &path{address: address, url: "https://bumpless/v1/", hedge: hedgeAfter, state: api.PathStatus{Address: address}}
	p.config = config
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return p.dialled.add(lan.Dial(ctx, address)) }
	client := func(most int) *http.Client {
		return &http.Client{Transport: &http.Transport{
			DialContext:     dial,
			TLSClientConfig: config, TLSHandshakeTimeout: headerTimeout, IdleConnTimeout: idleTimeout / 2,
			MaxConnsPerHost: most, MaxIdleConnsPerHost: connsPerPath,
		}}
	}
	// a watch or a stream is sent over one path only, never again over the other LAN
	p.http, p.urgent, p.longLived = client(connsPerPath), client(connsPerPath), client(0)
	return p
}

// client returns the connection pool for a request with a single response.
func (p *path) client(route *api.Route) *http.Client {
	if route.Urgent {
		return p.urgent
	}
	return p.http
}

func (p *path) post(
	ctx context.Context, client *http.Client, route *api.Route, id string, body []byte,
) (*http.Response, error) {
	return p.send(ctx, client, route, body, http.Header{requestID: {id}})
}

// upgrade sends a request to turn the connection into a byte stream.
func (p *path) upgrade(ctx context.Context, route *api.Route, id string, body []byte) (*http.Response, error) {
	return p.send(ctx, p.longLived, route, body, http.Header{
		requestID:    {id},
		"Connection": {"Upgrade"},
		"Upgrade":    {streamProtocol},
	})
}

func (p *path) send(
	ctx context.Context, client *http.Client, route *api.Route, body []byte, header http.Header,
) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, p.url+route.Name, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header = header
	maps.Copy(header, p.header)
	response, err := client.Do(r)
	var failed *url.Error
	if errors.As(err, &failed) {
		err = failed.Err // drop the HTTP method and URL, which mean nothing to a user
	}
	return response, err
}

// exchange sends a request and reads the complete response. Only a complete response proves that a path works:
// connecting can succeed on a path that drops large frames, or all frames in one direction.
func (p *path) exchange(ctx context.Context, route *api.Route, id string, body []byte) (answer, error) {
	type outcome struct {
		answer
		err error
	}
	began, done := time.Now(), make(chan outcome, 1)
	open, drop := context.WithCancel(context.WithoutCancel(ctx))
	go func() {
		a, err := p.readResponse(open, route, id, body)
		if open.Err() == nil {
			p.recordOutcome(began, a, err, ctx.Err() != nil)
		}
		done <- outcome{a, err}
		drop()
	}()
	select {
	case o := <-done:
		return o.answer, o.err
	case <-ctx.Done():
	}
	time.AfterFunc(lingerFactor*p.hedge, drop)
	err := fmt.Errorf("no answer within %v", time.Since(began).Round(time.Millisecond))
	if p.address != "" {
		err = fmt.Errorf("%s: %w", p.address, err)
	}
	p.recordOutcome(began, answer{}, err, true)
	return answer{}, err
}

// lingerFactor is how long a request stays open after the client has stopped waiting for it, as a multiple of the delay
// before a request is resent. Cancelling it at once would close its connection, and the TLS handshakes of new
// connections keep a slow host slow.
const lingerFactor = 10

// readResponse sends a request and reads the response body, up to maxResponse bytes.
func (p *path) readResponse(ctx context.Context, route *api.Route, id string, body []byte) (answer, error) {
	response, err := p.post(ctx, p.client(route), route, id, body)
	if err != nil {
		return answer{}, err
	}
	defer response.Body.Close()
	a := answer{status: response.StatusCode, text: response.Status, ticket: response.Header.Get(ticketHeader)}
	if response.TLS != nil && len(response.TLS.PeerCertificates) > 0 {
		a.serial = link.SerialOf(response.TLS.PeerCertificates[0])
	}
	if a.body, err = io.ReadAll(io.LimitReader(response.Body, maxResponse+1)); err == nil && len(a.body) > maxResponse {
		err = fmt.Errorf("the response is longer than %d bytes", maxResponse)
	}
	return a, err
}

// recordOutcome records the outcome of a request over this path that started at began. silent means that the caller
// stopped waiting, possibly too early. Other paths are then tried first, even if the response arrives later, but this
// path is not reported as down.
func (p *path) recordOutcome(began time.Time, a answer, err error, silent bool) {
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
		p.suspect, p.state.Up, p.state.Error = true, false, api.ConnectionError(err).Error()
	}
}

// hedgeDelay returns how long to wait for a response before the request is also sent over another path. The delay grows
// if the last response was slow, because resending needs new connections, which add load to a busy host. It is capped,
// because a slow path may have failed since, and a lease request must reach the other LAN in time.
func (p *path) hedgeDelay() time.Duration {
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

// ping probes only this path and returns the response. Any error marks the path as down.
func (p *path) ping(ctx context.Context) (answer, error) {
	a, err := p.exchange(ctx, api.PeerPing.Route, "", []byte("{}"))
	if err != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.suspect, p.state.Up, p.state.Error = true, false, api.ConnectionError(err).Error()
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
