package main

import (
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"bumpless/appliance/testbed"
)

// relay is a TCP proxy on the source host for the migrators' connections over one LAN. It can drop all data in one
// direction, delay data, or reset the connections. None of this requires decrypting TLS.
//
//	source's migrator --loopback--> relay --LAN--> destination's migrator
type relay struct {
	listener net.Listener
	dial     func() (net.Conn, error)

	forward, backward direction // from source to destination, and back

	mu    sync.Mutex
	conns []*net.TCPConn
	gone  bool
}

// direction holds the faults for one direction of a relay.
type direction struct {
	drop  atomic.Bool  // discard all data
	delay atomic.Int64 // delay of all data in ns
}

// newRelay starts a relay that listens on the host's loopback interface and forwards to the address to.
func newRelay(host *testbed.Host, to string) (*relay, error) {
	r := &relay{dial: func() (c net.Conn, err error) {
		err = host.InNetwork(func() (err error) { c, err = net.DialTimeout("tcp", to, dialTimeout); return err })
		return c, err
	}}
	err := host.InNetwork(func() (err error) { r.listener, err = net.Listen("tcp", "127.0.0.1:0"); return err })
	if err != nil {
		return nil, err
	}
	go r.accept()
	return r, nil
}

const dialTimeout = 5 * time.Second

func (r *relay) address() string { return r.listener.Addr().String() }

func (r *relay) accept() {
	for {
		near, err := r.listener.Accept()
		if err != nil {
			return
		}
		far, err := r.dial()
		if err != nil || !r.keep(near, far) {
			near.Close()
			continue
		}
		go carry(near, far, &r.forward)
		go carry(far, near, &r.backward)
	}
}

func (r *relay) keep(conns ...net.Conn) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range conns {
		tcp := c.(*net.TCPConn)
		_, _ = tcp.SetReadBuffer(relayBuffer), tcp.SetWriteBuffer(relayBuffer) // larger buffers would only add delay
		r.conns = append(r.conns, tcp)
	}
	return !r.gone
}

// reset aborts all connections with a TCP reset to both sides.
func (r *relay) reset() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	var errs []error
	for _, c := range r.conns {
		if err := errors.Join(c.SetLinger(0), c.Close()); err != nil && !errors.Is(err, net.ErrClosed) {
			errs = append(errs, err)
		}
	}
	r.conns = nil
	return errors.Join(errs...)
}

func (r *relay) close() error {
	r.mu.Lock()
	r.gone = true
	r.mu.Unlock()
	r.listener.Close()
	return r.reset()
}

// chunk is a piece of data in transit, with its delivery time.
type chunk struct {
	due  time.Time
	data []byte
}

// Buffer sizes of the test's TCP proxy. It buffers no more than a real link would, because the migration's source
// considers buffered data as sent. Only while it simulates a delay does it hold more, up to 16 MiB. At 1 Gbit/s, a
// delay of 40 ms needs 5 MB.
const (
	relayBuffer = 64 << 10
	maxChunks   = 256
)

// carry copies data in one direction. When one side closes, it closes the other and returns.
func carry(from, to net.Conn, w *direction) {
	defer from.Close()
	queue, written, ended := make(chan chunk, maxChunks), make(chan struct{}, maxChunks), make(chan struct{})
	go func() {
		defer close(ended)
		defer to.Close()
		for c := range queue {
			time.Sleep(time.Until(c.due))
			if _, err := to.Write(c.data); err != nil {
				return
			}
			written <- struct{}{}
		}
	}()
	defer close(queue)
	for sent := 0; ; {
		b := make([]byte, relayBuffer)
		n, err := from.Read(b)
		drop, delay := w.drop.Load(), time.Duration(w.delay.Load())
		if n > 0 && !drop {
			queue <- chunk{time.Now().Add(delay), b[:n]}
			for sent++; sent == maxChunks || (delay == 0 && sent > 0); sent-- {
				select {
				case <-written:
				case <-ended:
					return
				}
			}
		}
		if err != nil {
			if drop && errors.Is(err, io.EOF) {
				<-ended // if the link drops data, the other side must not see the close (TCP FIN) either
			}
			return
		}
	}
}
