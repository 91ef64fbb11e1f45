package server

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"bumpless/iec61850/mms"
	"bumpless/iec61850/osi"
)

const (
	// associateTimeout limits the time from the connection to the association, and from conclude to the release.
	associateTimeout = 10 * time.Second
	// writeTimeout is the time after which a client that does not read is disconnected.
	writeTimeout = 30 * time.Second
)

var errSmallPDU = errors.New("a report does not fit into the PDU size that the client has proposed")

// conn is the connection of one client.
type conn struct {
	server *Server
	stream net.Conn
	socket net.Conn // stream, or the connection below TLS
	source string   // the client's IP address

	// These fields do not change after the association.
	client Client
	link   osi.Association
	maxPDU int

	// sending holds a token from the moment at which a message is decided until it is written. So a response precedes
	// the reports that its request causes. It is taken before the server's mutexes.
	sending chan struct{}
	wake    chan struct{} // signals that there may be something to report
	done    chan struct{} // closed by drop

	// These fields are guarded by server.mu.
	associated, concluded bool
	active                time.Time // of the latest request
	terminations          [][]byte  // command terminations that wait to be sent
}

func (c *conn) closed() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

func (c *conn) notify() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

func (c *conn) serve() {
	in := bufio.NewReader(c.stream)
	err := c.associate(in)
	if err == nil {
		go func() { c.end(c.sendReports()) }()
		err = c.answerRequests(in)
	}
	c.end(err)
}

// end closes the connection, and logs err unless one side has simply closed it.
func (c *conn) end(err error) {
	failed := err != nil && !c.closed() && !errors.Is(err, io.EOF)
	c.server.mu.Lock()
	c.server.drop(c)
	c.server.mu.Unlock()
	if failed {
		c.server.logFailure(c.client.Addr, err)
	}
}

func (c *conn) associate(in io.Reader) error {
	s := c.server
	if err := errors.Join(detectDeadPeer(c.socket), c.stream.SetDeadline(time.Now().Add(associateTimeout))); err != nil {
		return err
	}
	if secure, ok := c.stream.(*tls.Conn); ok {
		if err := secure.Handshake(); err != nil {
			if s.config.Refused != nil && !c.closed() && !errors.Is(err, io.EOF) {
				s.config.Refused(c.client.Addr, err)
			}
			return fmt.Errorf("TLS handshake: %w", err)
		}
		c.client.TLS = new(secure.ConnectionState())
	}
	request, err := osi.ReadRequest(struct {
		io.Reader
		io.Writer
	}{in, c.stream})
	if err != nil {
		return err
	}
	c.client.Password, c.link = request.Password, request.Association
	if s.config.Authenticate != nil {
		if err := s.config.Authenticate(c.client); err != nil {
			return errors.Join(err, c.write(request.Refuse(osi.AuthenticationFailure, nil)))
		}
	}
	var answer []byte
	if answer, c.maxPDU = mms.Initiate(request.PDU); c.maxPDU == 0 {
		return errors.Join(errors.New("the initiate request is invalid"), c.write(request.Refuse(osi.NoReason, answer)))
	}
	s.mu.Lock()
	if !c.closed() {
		s.makeRoom(true, maxAssociations)
		c.associated, c.active = true, time.Now()
	}
	s.mu.Unlock()
	return errors.Join(c.write(request.Accept(answer)), c.stream.SetReadDeadline(time.Time{}))
}

func (c *conn) write(b []byte) error {
	if err := c.stream.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return err
	}
	_, err := c.stream.Write(b)
	return err
}

// send calls decide with the lock held, and writes the PDUs that it returns. It returns their number.
func (c *conn) send(lock sync.Locker, decide func() [][]byte) (int, error) {
	c.sending <- struct{}{}
	defer func() { <-c.sending }()
	var pdus [][]byte
	lock.Lock()
	if !c.closed() {
		pdus = decide()
	}
	lock.Unlock()
	for _, pdu := range pdus {
		if len(pdu) > c.maxPDU {
			// Skipping the report would leave the client with old values.
			return 0, errors.Join(errSmallPDU, c.write(c.link.Abort()))
		}
		if err := c.write(c.link.Data(pdu)); err != nil {
			return 0, err
		}
	}
	return len(pdus), nil
}

// unlocked lets the handler of a request call f while other requests and all reports go on.
func (c *conn) unlocked(f func()) {
	c.server.turn.Unlock()
	<-c.sending
	f()
	c.sending <- struct{}{}
	c.server.turn.Lock()
}

func (c *conn) answerRequests(in io.Reader) error {
	for !c.closed() {
		pdus, err := c.link.Read(in, c.maxPDU)
		if err != nil {
			return c.finish(err)
		}
		for _, pdu := range pdus {
			// Only this goroutine sets concluded.
			if c.concluded {
				return c.finish(errors.New("received a request after conclude"))
			}
			handle := func() [][]byte { return c.handle(pdu) }
			if _, err := c.send(&c.server.turn, handle); err != nil {
				return err
			}
		}
		if c.concluded {
			if err := c.stream.SetReadDeadline(time.Now().Add(associateTimeout)); err != nil {
				return err
			}
		}
	}
	return nil
}

// finish sends the last message of an association that ends with the error.
func (c *conn) finish(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, osi.ErrAborted) {
		return nil
	}
	// The client may connect again as soon as it has the message, so its control blocks must be free by then.
	c.server.mu.Lock()
	c.server.release(c)
	c.server.mu.Unlock()
	c.sending <- struct{}{}
	defer func() { <-c.sending }()
	if errors.Is(err, osi.ErrRelease) {
		return errors.Join(c.write(c.link.Released()), io.EOF)
	}
	return errors.Join(err, c.write(c.link.Abort()))
}

func (c *conn) sendReports() error {
	for {
		select {
		case <-c.done:
			return nil
		case <-c.wake:
		}
		n, err := c.send(&c.server.mu, c.nextReports)
		if err != nil {
			return err
		}
		if n > 0 {
			c.notify()
		}
	}
}

// nextReports returns the next report of each of the client's control blocks, and its command terminations.
func (c *conn) nextReports() (pdus [][]byte) {
	if c.concluded {
		return nil
	}
	for _, b := range c.server.blocks {
		if b.enabled && b.owner == c {
			pdus = append(pdus, b.nextReport()...)
		}
	}
	pdus, c.terminations = append(pdus, c.terminations...), nil
	return pdus
}
