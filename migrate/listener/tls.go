package listener

import (
	"context"
	"crypto/tls"
	"net"
	"time"
)

// handshakeTimeout is generous, because a handshake is slow on an overloaded host and eviction bounds the waiters.
const handshakeTimeout = 15 * time.Second

// TLS returns a listener whose connections are of type *tls.Conn and have completed their handshake. config must
// require a client certificate. Closing the result closes l.
func (g *Guard) TLS(l net.Listener, config *tls.Config) net.Listener {
	t := &tlsListener{Listener: l, accepted: make(chan net.Conn), closed: make(chan struct{})}
	go func() {
		defer close(t.closed)
		g.Serve(l, func(raw net.Conn) (func(), error) {
			ctx, cancel := context.WithTimeout(context.Background(), handshakeTimeout)
			defer cancel()
			c := tls.Server(raw, config)
			return func() {
				select {
				case t.accepted <- c:
				case <-t.closed:
					raw.Close()
				}
			}, c.HandshakeContext(ctx)
		})
	}()
	return t
}

type tlsListener struct {
	net.Listener
	accepted chan net.Conn
	closed   chan struct{}
}

func (t *tlsListener) Accept() (net.Conn, error) {
	select {
	case c := <-t.accepted:
		return c, nil
	case <-t.closed:
		return nil, net.ErrClosed
	}
}
