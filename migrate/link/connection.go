package link

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Meter counts the bytes that are sent and received on sockets, including TLS overhead.
type Meter struct{ Sent, Received atomic.Int64 }

// wire is the TCP connection below TLS. It counts bytes, and combines the TLS records of a frame into one write.
type wire struct {
	net.Conn
	meter *Meter
	ahead *bufio.Reader // buffers Conn, because TLS reads only one 16 KiB record at a time

	mu        sync.Mutex // TLS may also write from the reading goroutine
	gathering bool
	kept      []byte
}

// readAhead is the size of a connection's read buffer in bytes.
const readAhead = 64 << 10

func newWire(raw net.Conn, meter *Meter) *wire {
	return &wire{Conn: raw, meter: meter, ahead: bufio.NewReaderSize(raw, readAhead)}
}

func (w *wire) Read(b []byte) (int, error) {
	n, err := w.ahead.Read(b)
	w.meter.Received.Add(int64(n))
	return n, err
}

func (w *wire) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.gathering {
		return w.pass(b)
	}
	w.kept = append(w.kept, b...)
	if len(w.kept) >= maxGathered {
		if err := w.passKept(); err != nil {
			return 0, err
		}
	}
	return len(b), nil
}

// maxGathered is the most bytes that are combined into one write. It fits a batch of pages with its TLS overhead.
const maxGathered = 160 << 10

func (w *wire) pass(b []byte) (int, error) {
	n, err := w.Conn.Write(b)
	w.meter.Sent.Add(int64(n))
	return n, err
}

func (w *wire) passKept() error {
	_, err := w.pass(w.kept)
	w.kept = w.kept[:0]
	return err
}

// Limits, in bytes, on the unsent data in a connection's kernel buffer (TCP_NOTSENT_LOWAT). Sending these data adds to
// the guest's downtime. Data in flight are not limited: a send buffer of 128 KiB reached only 150 Mbit/s on a gigabit
// path with a round-trip time of 20 ms.
const (
	notSent      = 128 << 10
	notSentFinal = 16 << 10
)

// Conn is one TLS connection of a move.
type Conn struct {
	*tls.Conn
	raw  *net.TCPConn
	wire *wire
}

func (c Conn) gather() {
	c.wire.mu.Lock()
	defer c.wire.mu.Unlock()
	c.wire.gathering = true
}

func (c Conn) flush() error {
	c.wire.mu.Lock()
	defer c.wire.mu.Unlock()
	c.wire.gathering = false
	return c.wire.passKept()
}

// WriteAtOnce writes b with as few system calls as possible, even if it spans several TLS records. The TLS handshake
// must be complete.
func (c Conn) WriteAtOnce(b []byte) error {
	c.gather()
	_, err := c.Write(b)
	return errors.Join(err, c.flush())
}

// Shrink lowers the limit on unsent data in the kernel, shortly before the guest is stopped. Pages then wait in the
// migrator instead, where they can still be replaced by newer contents.
func (c Conn) Shrink() error { return setNotSent(c.raw, notSentFinal) }

// Client returns the source's side of a connection. The peer's certificate must be valid for peerName.
func Client(raw *net.TCPConn, config *tls.Config, peerName string, meter *Meter) (Conn, error) {
	if err := tune(raw); err != nil {
		return Conn{}, err
	}
	config = config.Clone()
	config.ServerName = peerName
	if verify := config.VerifyConnection; verify != nil {
		config.VerifyConnection = func(s tls.ConnectionState) error {
			s.ServerName = peerName // TLS leaves ServerName empty for an IP address
			return verify(s)
		}
	}
	// By default TLS sends small records after each idle second, which would slow down the transfer while the guest is
	// stopped.
	config.DynamicRecordSizingDisabled = true
	w := newWire(raw, meter)
	return Conn{tls.Client(w, config), raw, w}, nil
}

// Server returns the destination's side of a connection. The peer's certificate must be valid for peerName, so that
// only the expected source host can send the guest, and not any other host of the site.
func Server(raw *net.TCPConn, config *tls.Config, peerName string, meter *Meter) (Conn, error) {
	if err := tune(raw); err != nil {
		return Conn{}, err
	}
	config, err := expecting(config, peerName)
	if err != nil {
		return Conn{}, err
	}
	w := newWire(raw, meter)
	return Conn{tls.Server(w, config), raw, w}, nil
}

// keepAlive detects a dead peer within 20 s. Without it, a side that only reads would never notice.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 5 * time.Second, Interval: 5 * time.Second, Count: 3}

func tune(c *net.TCPConn) error {
	if err := errors.Join(c.SetNoDelay(true), c.SetKeepAliveConfig(keepAlive), setLowPriority(c)); err != nil {
		return fmt.Errorf("tune connection: %w", err)
	}
	if err := setNotSent(c, notSent); err != nil {
		return fmt.Errorf("tune connection: %w", err)
	}
	return nil
}

// Linger gives the peer time to read the last data. It closes the write side and discards incoming data until the peer
// closes or wait has passed. Closing with unread data would reset the connection, and the peer could lose data.
func (c Conn) Linger(wait time.Duration) {
	if c.raw.CloseWrite() != nil || c.raw.SetReadDeadline(time.Now().Add(wait)) != nil {
		return
	}
	_, _ = io.Copy(io.Discard, c.raw) // ends when the peer closes or the deadline passes
}

// Cut closes the connection at once, without a TLS close_notify. Blocked reads and writes return.
func (c Conn) Cut() { _ = c.raw.Close() } // closing twice is harmless
