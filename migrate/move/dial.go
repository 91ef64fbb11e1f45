package move

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"bumpless/migrate/link"
)

const (
	// reachTimeout is the timeout for connecting to one address. TCP sends SYN at 0, 1 and 3 s.
	reachTimeout = 4 * time.Second
	// otherLANTimeout is how long to keep trying the destination's other addresses after one address has answered.
	// Without this shorter timeout, a dead LAN would delay every move by reachTimeout.
	otherLANTimeout = 1500 * time.Millisecond
)

// dialed is the result of connecting to a destination.
type dialed struct {
	conns     []*net.TCPConn
	reached   []string // addresses with at least one connection
	unreached []error  // errors for the other addresses
}

// dialAll opens n connections concurrently and spreads them round-robin over the addresses, so that both LANs are
// used. If an address fails, its connections go to the remaining addresses.
func dialAll(addresses []string, n int) (d dialed, err error) {
	if len(addresses) == 0 {
		return d, errors.New("connect to the destination: no address")
	}
	live, failures := slices.Clone(addresses), map[string]error{}
	for len(d.conns) < n && len(live) > 0 {
		var turn []string
		for i := len(d.conns); i < n; i++ {
			turn = append(turn, live[i%len(live)])
		}
		made, errs := dialEach(turn)
		for i, err := range errs {
			if err != nil {
				failures[turn[i]] = err
				continue
			}
			d.conns = append(d.conns, made[i])
			if !slices.Contains(d.reached, turn[i]) {
				d.reached = append(d.reached, turn[i])
			}
		}
		live = slices.DeleteFunc(live, func(a string) bool { return failures[a] != nil })
	}
	for _, a := range addresses {
		if err := failures[a]; err != nil && !slices.Contains(d.reached, a) {
			d.unreached = append(d.unreached, err)
		}
	}
	if len(d.conns) == 0 {
		return d, fmt.Errorf("connect to the destination's migrator: %w", errors.Join(d.unreached...))
	}
	return d, nil
}

var errOtherLANFaster = fmt.Errorf("not reached within %v of another address", otherLANTimeout)

// dialEach connects to all addresses concurrently and returns a connection or an error for each.
func dialEach(addresses []string) ([]*net.TCPConn, []error) {
	conns, errs := make([]*net.TCPConn, len(addresses)), make([]error, len(addresses))
	ctx, cancel := context.WithTimeout(context.Background(), reachTimeout)
	defer cancel()
	ctx, beside := context.WithCancelCause(ctx)
	defer beside(nil)
	var one sync.Once
	var all sync.WaitGroup
	for i, address := range addresses {
		all.Go(func() {
			var dialer net.Dialer
			c, err := dialer.DialContext(ctx, "tcp", address)
			if err == nil {
				conns[i] = c.(*net.TCPConn)
				one.Do(func() { time.AfterFunc(otherLANTimeout, func() { beside(errOtherLANFaster) }) })
			} else if context.Cause(ctx) == errOtherLANFaster {
				err = fmt.Errorf("dial %s: %w", address, errOtherLANFaster)
			}
			errs[i] = err
		})
	}
	all.Wait()
	return conns, errs
}

// identity holds what is needed to secure a connection: this host's TLS configuration, the name that the peer's
// certificate must have, and the counter for the transferred bytes.
type identity struct {
	config *tls.Config
	peer   string
	meter  *link.Meter
}

// introduceAll performs the TLS handshake and sends the HELLO message on all connections concurrently. On a
// high-latency link, one handshake after the other would noticeably lengthen the move. The first failure closes all
// connections.
func introduceAll(
	ctx context.Context, raws []*net.TCPConn, as identity, helloFor func(i int) hello,
) ([]link.Conn, error) {
	conns, failed := make([]link.Conn, len(raws)), make(chan error, len(raws))
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var all sync.WaitGroup
	for i, raw := range raws {
		all.Go(func() {
			var err error
			if conns[i], err = introduce(ctx, raw, as, helloFor(i)); err != nil {
				failed <- fmt.Errorf("connect to %s: %w", raw.RemoteAddr(), err)
				cancel()
			}
		})
	}
	all.Wait()
	select {
	case err := <-failed:
		for _, raw := range raws {
			raw.Close()
		}
		return nil, err
	default:
		return conns, nil
	}
}

func introduce(ctx context.Context, raw *net.TCPConn, as identity, h hello) (link.Conn, error) {
	c, err := link.Client(raw, as.config, as.peer, as.meter)
	if err != nil {
		return c, err
	}
	if err := c.HandshakeContext(ctx); err != nil {
		return c, err
	}
	return c, writeHello(c, h)
}
