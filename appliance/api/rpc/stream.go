package rpc

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"

	"bumpless/appliance/api"
	"bumpless/migrate/link"
	"bumpless/migrate/listener"
)

// streamProtocol is the value of the Upgrade header (RFC 9110, 7.8) for a bidirectional byte stream, such as a guest's
// disk or an image. A stream starts as an ordinary request with the same authorisation, and then takes over the
// connection.
const streamProtocol = "bumpless-stream"

// ByteStream is a bidirectional byte stream between two daemons.
type ByteStream struct {
	io.ReadWriteCloser
	// Socket is the underlying socket, for rate limiting. It is the zero value if there is none, as in tests.
	Socket link.Conn
}

// serveStream takes over the connection of a request, and returns when the stream ends.
func serveStream(w http.ResponseWriter, r *http.Request, session *api.Session, route *api.Route, request []byte) {
	if r.Header.Get("Upgrade") != streamProtocol {
		fail(w,
			api.Refusef("malformed", "%s is a stream: ask for an upgrade to %s", route.Name, streamProtocol))
		return
	}
	serve, err := session.Accept(r.Context(), route, request)
	if err != nil {
		fail(w, err)
		return
	}
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		session.Reject(r.Context(), route, err)
		fail(w, err)
		serve(closedStream{})
		return
	}
	defer conn.Close()
	_, err = conn.Write([]byte("HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: " +
		streamProtocol + "\r\n\r\n"))
	if err != nil {
		serve(closedStream{})
		return
	}
	serve(hijackedConn{Conn: conn, in: buffered})
}

// hijackedConn is a hijacked connection. It reads through the HTTP server's buffer, which may hold the first bytes.
type hijackedConn struct {
	net.Conn
	in io.Reader
}

func (t hijackedConn) Read(b []byte) (int, error) { return t.in.Read(b) }

// closedStream is an already closed stream. A handler gets it if the upgrade fails.
type closedStream struct{}

func (closedStream) Read([]byte) (int, error)  { return 0, io.EOF }
func (closedStream) Write([]byte) (int, error) { return 0, io.ErrClosedPipe }
func (closedStream) Close() error              { return nil }

// Open implements api.Conn. It may use any address of the host, so daemons use OpenOverLAN instead.
func (c *Client) Open(ctx context.Context, route *api.Route, request []byte) (io.ReadWriteCloser, error) {
	s, err := c.openStream(ctx, route, request, len(c.paths))
	if err != nil {
		return nil, err
	}
	return s, nil
}

// OpenOverLAN opens a stream over one of the host's first lans addresses, which keeps it off the station bus.
// ctx bounds only the opening.
func OpenOverLAN[In any](ctx context.Context, c *Client, s api.Stream[In], in In, lans int) (ByteStream, error) {
	request, err := json.Marshal(in)
	if err != nil {
		return ByteStream{}, fmt.Errorf("%s on %s: %w", s.Name, c.name, api.ConnectionError(err))
	}
	return c.openStream(ctx, s.Route, request, lans)
}

// openStream opens a stream over one of the host's first lans addresses. It starts with those whose last request got a
// complete response.
func (c *Client) openStream(ctx context.Context, route *api.Route, body []byte, lans int) (ByteStream, error) {
	var errs []error
	for _, p := range c.preferredPaths() {
		if c.indexOf(p) >= lans && c.socket == "" {
			continue
		}
		s, err := c.openStreamOver(ctx, p, route, body)
		var refusal *api.Refusal
		if err == nil || errors.As(err, &refusal) {
			return s, err
		}
		errs = append(errs, err)
	}
	if len(errs) == 0 {
		errs = append(errs, errors.New("the host has no LAN address"))
	}
	return ByteStream{}, c.connectionError(route, errors.Join(errs...))
}

// indexOf returns the position of p among the host's addresses: LAN A, LAN B, station bus.
func (c *Client) indexOf(p *path) int {
	for i, one := range c.paths {
		if one == p {
			return i
		}
	}
	return len(c.paths)
}

func (c *Client) openStreamOver(ctx context.Context, p *path, route *api.Route, body []byte) (ByteStream, error) {
	var under net.Conn
	ctx = httptrace.WithClientTrace(ctx,
		&httptrace.ClientTrace{GotConn: func(i httptrace.GotConnInfo) { under = i.Conn }})
	response, err := p.upgrade(ctx, route, rand.Text(), body)
	if err != nil {
		return ByteStream{}, err
	}
	if response.StatusCode != http.StatusSwitchingProtocols {
		defer response.Body.Close()
		text, err := io.ReadAll(io.LimitReader(response.Body, maxBody))
		if err != nil {
			return ByteStream{}, err
		}
		return ByteStream{}, c.responseError(route, answer{
			status: response.StatusCode,
			text:   response.Status,
			body:   text,
		})
	}
	both, ok := response.Body.(io.ReadWriteCloser)
	if !ok {
		response.Body.Close()
		return ByteStream{}, errors.New("the upgraded connection is not writable")
	}
	s := ByteStream{ReadWriteCloser: both}
	if t, is := under.(*tls.Conn); is {
		if raw := listener.TCP(t.NetConn()); raw != nil {
			if s.Socket, err = link.Bulk(raw); err != nil {
				both.Close()
				return ByteStream{}, err
			}
		}
	}
	return s, nil
}

// Join copies bytes between a and b in both directions until either side ends. It then closes both.
func Join(a, b io.ReadWriteCloser) {
	ended := make(chan struct{}, 2)
	pass := func(to, from io.ReadWriteCloser) {
		_, _ = io.Copy(to, from) // either side may end at any time
		ended <- struct{}{}
	}
	go pass(a, b)
	go pass(b, a)
	<-ended
	_, _ = a.Close(), b.Close()
	<-ended
}
