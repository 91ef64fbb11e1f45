package raftlog

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"bumpless/ha/raftlog/datagram"
)

// This file sends and answers short requests as datagrams. A request is a greeting without its padding, followed by
// the body. A response is a greeting that agrees and the body, or a greeting that refuses.

// Handler answers the request that the named host has passed to Call.
type Handler func(ctx context.Context, host string, request []byte) ([]byte, error)

// Handle sets the function that answers the calls of other hosts. Until then, calls are refused.
func (l *Log) Handle(h Handler) { l.stream.handler.Store(&h) }

// Call sends a short request to the Handler of another host, in the same way as Raft's heartbeats: over all LANs at
// once, and repeatedly until a response arrives or ctx ends. The request must be safe to handle twice. The response was
// produced after Call began.
func (l *Log) Call(ctx context.Context, host string, request []byte) ([]byte, error) {
	return l.stream.request(ctx, host, kindCall, host, request, l.stream.timeouts.connect())
}

// Probe returns when each address ("ip:port") of the host last answered a datagram, or the zero time. It also probes
// the addresses that have been silent for the given time, so that later calls show the state of unused paths too.
func (l *Log) Probe(host string, silence time.Duration) (map[string]time.Time, error) {
	c, err := l.stream.client(host)
	if err != nil {
		return nil, err
	}
	return c.Probe(silence), nil
}

// request sends a request to the named host and returns the body of the response. It gives up when the host has been
// silent for the given time.
func (s *stream) request(
	ctx context.Context, host string, kind byte, whom string, body []byte, silence time.Duration,
) ([]byte, error) {
	c, err := s.client(host)
	if err != nil {
		return nil, err
	}
	response, err := c.Call(ctx, append(s.greeting(kind, whom).encodeShort(), body...),
		datagram.Timing{Resend: s.timeouts.resend(), Silence: silence})
	if err != nil {
		return nil, err
	}
	answer, body, err := decodeShortGreeting(response)
	if err == nil {
		err = s.checkAnswer(host, kind, answer)
	}
	if err != nil {
		return nil, err
	}
	return body, nil
}

// client returns the client for the host's current addresses.
func (s *stream) client(host string) (*datagram.Client, error) {
	p, err := s.peer(host)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.stop:
		return nil, net.ErrClosed
	default:
	}
	if c := s.clients[host]; c != nil {
		if slices.Equal(c.Addresses(), p.Addresses) {
			return c, nil
		}
		c.Close()
	}
	s.clients[host] = datagram.NewClient(datagram.Peer{
		Addresses: p.Addresses,
		Reserves:  max(0, len(p.Addresses)-cmp.Or(p.LANs, 2)),
		Handshake: func(ctx context.Context) (datagram.Secret, error) { return s.startSession(ctx, p) },
	})
	return s.clients[host], nil
}

// startSession performs the client side of a connection of kindSession.
func (s *stream) startSession(ctx context.Context, p Peer) (datagram.Secret, error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeouts.handshake())
	defer cancel()
	conn, _, err := s.dial(ctx, p, kindSession, p.ID)
	if err != nil {
		return datagram.Secret{}, err
	}
	defer closeNow(conn)
	defer context.AfterFunc(ctx, func() { closeNow(conn) })()
	if _, err := conn.Read(make([]byte, 1)); err != nil { // wait until the host has stored the session
		return datagram.Secret{}, fmt.Errorf("start a session with host %s: %w", p.ID, err)
	}
	return sessionSecret(conn.(*tls.Conn))
}

// acceptSession performs the server side of a connection of kindSession. The connection was authenticated after the
// given number of calls to endSessions. If there has been another call since, its certificate may be revoked.
func (s *stream) acceptSession(conn *tls.Conn, peer string, ended uint64) error {
	secret, err := sessionSecret(conn)
	if err != nil {
		return err
	}
	s.mu.Lock()
	current := s.ended.Load() == ended
	if current {
		s.server.Accept(peer, secret)
	}
	s.mu.Unlock()
	if !current {
		return errors.New("a certificate was revoked during the handshake")
	}
	return write(conn, []byte{agreed})
}

// sessionSecret derives the secret of a session from a TLS connection (RFC 8446, 7.5).
func sessionSecret(conn *tls.Conn) (secret datagram.Secret, err error) {
	state := conn.ConnectionState()
	b, err := state.ExportKeyingMaterial("EXPERIMENTAL bumpless datagram session", nil, len(secret))
	copy(secret[:], b)
	return secret, err
}

// endSessions ends the sessions in both directions.
func (s *stream) endSessions() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended.Add(1)
	s.server.Forget()
	for _, c := range s.clients {
		c.Close()
	}
	clear(s.clients)
}

// serveRequest implements datagram.Handler.
func (s *stream) serveRequest(ctx context.Context, peer string, request []byte) []byte {
	body, err := s.dispatch(ctx, peer, request)
	response := append(s.greeting(agreed, "").encodeShort(), body...)
	if err == nil && len(response) > datagram.MaxMessage {
		err = fmt.Errorf("the response has %d bytes, want at most %d", len(response), datagram.MaxMessage)
	}
	if err != nil {
		return s.greeting(refused, err.Error()).encodeShort()
	}
	return response
}

func (s *stream) dispatch(ctx context.Context, peer string, request []byte) ([]byte, error) {
	g, body, err := decodeShortGreeting(request)
	if err != nil {
		return nil, err
	}
	if _, err := s.peer(peer); err != nil { // the host was removed after its session began
		return nil, err
	}
	to := s.attached()
	if reason := s.refusalReason(peer, g, to); reason != "" {
		return nil, errors.New(reason)
	}
	switch g.kind {
	case kindRaft:
		return to.serveRPC(ctx, body)
	case kindConfirm:
		return s.serveConfirm(to, string(body))
	case kindQuery:
		return s.serveQuery(peer, body)
	case kindCall:
		if handle := s.handler.Load(); handle != nil {
			return (*handle)(ctx, peer, body)
		}
		return nil, fmt.Errorf("the daemon of host %s is still starting", s.name)
	}
	return nil, fmt.Errorf("a request of kind %q needs a TCP connection", g.kind)
}
