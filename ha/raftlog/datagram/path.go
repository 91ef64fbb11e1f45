package datagram

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"
	"time"
)

// reopenAfter is how long a path may be silent before its socket is replaced. A socket keeps the source address that
// it had when it was opened, which is wrong if the host's addresses or routes have changed since.
const reopenAfter = 5 * time.Second

// path is a socket to one address of the peer.
type path struct {
	client  *Client
	address string
	reserve bool

	mu    sync.Mutex
	conn  net.Conn  // nil until the next send
	fresh time.Time // when conn was opened, or last delivered an authentic packet
	err   error     // the last error since then
	// answered is when the peer last answered, even if only to state that it does not know the session. Such an answer can
	// be forged, so answered serves only for diagnosis.
	answered time.Time
}

func (p *path) send(packets [][]byte) {
	conn := p.open()
	if conn == nil {
		return
	}
	for _, b := range packets {
		if _, err := conn.Write(b); err != nil {
			p.failed(err)
		}
	}
}

// open returns the socket, or nil if it cannot be opened.
func (p *path) open() net.Conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.client.ctx.Err() != nil {
		return nil
	}
	if p.conn != nil {
		if time.Since(p.fresh) < reopenAfter {
			return p.conn
		}
		p.conn.Close()
	}
	p.fresh = time.Now()
	if p.conn, p.err = p.client.peer.Dial(p.address); p.err != nil {
		p.conn = nil
		return nil
	}
	go p.read(p.conn)
	return p.conn
}

func (p *path) read(conn net.Conn) {
	b := make([]byte, maxPacket)
	for {
		n, err := conn.Read(b)
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil: // an ICMP message about an earlier packet; the kernel reports each one once
			p.failed(err)
		case p.client.receive(p, b[:n]):
			p.mu.Lock()
			p.fresh, p.answered, p.err = time.Now(), time.Now(), nil
			p.mu.Unlock()
		case n == idSize:
			p.mu.Lock()
			p.answered = time.Now()
			p.mu.Unlock()
		}
	}
}

func (p *path) lastAnswer() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.answered
}

func (p *path) failed(err error) {
	p.mu.Lock()
	p.err = err
	p.mu.Unlock()
	if errors.Is(err, syscall.ECONNREFUSED) {
		p.client.portClosed(p, err)
	}
}

// describe returns the address, and the reason why it is unreachable if that is known.
func (p *path) describe() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if errno, ok := errors.AsType[syscall.Errno](p.err); ok {
		return fmt.Sprintf("%s (%v)", p.address, errno)
	}
	return p.address
}

func (p *path) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conn != nil {
		p.conn.Close()
	}
}

func dialUDP(address string) (net.Conn, error) {
	conn, err := net.Dial("udp", address)
	if err != nil {
		return nil, err
	}
	return NewSocket(conn.(*net.UDPConn)), nil
}
