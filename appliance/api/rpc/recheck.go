package rpc

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"runtime"
	"slices"
	"sync"
	"weak"
)

// connKey is the context key of a request's connection.
type connKey struct{}

// callers holds the connections that have sent a request with a certificate.
type callers struct {
	mu    sync.Mutex
	conns map[weak.Pointer[tls.Conn]]*certified // weak, so that a connection need not report its end
}

type certified struct {
	leaf *x509.Certificate
	// answering is true while an Endpoint's handler runs. A request that removes its own sender still gets its answer.
	answering bool
}

// track records the certificate of a request's connection. Call it before the certificate is checked, so that Recheck
// cannot miss the connection.
func (s *Server) track(r *http.Request, answering bool) {
	conn, ok := r.Context().Value(connKey{}).(*tls.Conn)
	if !ok || r.TLS == nil || len(r.TLS.PeerCertificates) == 0 {
		return
	}
	s.callers.mu.Lock()
	defer s.callers.mu.Unlock()
	key := weak.Make(conn)
	if s.callers.conns[key] == nil {
		runtime.AddCleanup(conn, s.callers.forget, key)
	}
	s.callers.conns[key] = &certified{r.TLS.PeerCertificates[0], answering}
}

func (c *callers) forget(key weak.Pointer[tls.Conn]) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.conns, key)
}

// answered ends the handling of an Endpoint. The connection is closed after the response if its certificate is no
// longer accepted.
func (s *Server) answered(w http.ResponseWriter, r *http.Request) {
	s.track(r, false)
	if _, err := s.callerOf(r); err != nil {
		w.Header().Set("Connection", "close")
	}
}

// Recheck closes the connections whose certificates are no longer accepted, and so ends their watches and streams.
func (s *Server) Recheck() {
	s.callers.mu.Lock()
	defer s.callers.mu.Unlock()
	for key, c := range s.callers.conns {
		if conn := key.Value(); conn != nil && !c.answering {
			if _, err := s.Authenticate(c.leaf); err != nil {
				conn.NetConn().Close() // closing the TLS connection would wait for the peer to read an alert
			}
		}
	}
}

// dialled holds the connections that a client has opened, until they are garbage.
type dialled struct {
	mu    sync.Mutex
	conns []weak.Pointer[net.TCPConn]
}

// add passes on the result of a dial, and remembers the connection.
func (d *dialled) add(c net.Conn, err error) (net.Conn, error) {
	if tcp, ok := c.(*net.TCPConn); ok && err == nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.conns = slices.DeleteFunc(d.conns, func(p weak.Pointer[net.TCPConn]) bool { return p.Value() == nil })
		d.conns = append(d.conns, weak.Make(tcp))
	}
	return c, err
}

// Disconnect closes all connections of the client, including its watches and streams. The next request verifies the
// daemon's certificate again.
func (c *Client) Disconnect() {
	for _, p := range c.paths {
		p.dialled.mu.Lock()
		for _, w := range p.dialled.conns {
			if conn := w.Value(); conn != nil {
				conn.Close()
			}
		}
		p.dialled.mu.Unlock()
	}
}
