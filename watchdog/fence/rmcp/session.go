// Package rmcp is the client side of an IPMI 2.0 session over LAN (RMCP+, IPMI 2.0, chapter 13).
//
// A reply from a BMC can prove that a server is off, so the package trusts nothing that arrives. Session.Do accepts a
// datagram only if all of these hold, and ignores every other datagram:
//
//   - It carries the session's integrity code. Only a party that knows the password can compute the code.
//   - It names this session, whose ID and keys are random.
//   - Its session sequence number is higher than the number of every earlier reply.
//   - It repeats the command and the request sequence number of the pending request.
//
// The client chooses the algorithms, and a BMC cannot lower them. The client of the go-ipmi module makes none of these
// checks except the last, which is why this package exists.
package rmcp

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"
)

// Timeout is how long a request waits for its reply before it is sent again. A BMC replies within milliseconds, but a
// datagram may be lost.
const Timeout = 600 * time.Millisecond

const (
	attempts    = 2
	maxDatagram = 1024 // bytes; an IPMI message has at most 255
	// maxUnanswered is the number of consecutive requests without a reply that ends a session. Request sequence numbers
	// repeat after 64 requests. Without this limit, an attacker could withhold a reply until it matches a later request.
	maxUnanswered = 16
)

// ErrNoReply means that no authentic reply arrived in time.
var ErrNoReply = errors.New("no authentic reply")

// Request is an IPMI command.
type Request struct {
	NetFn, Command byte
	Data           []byte
	// Responder is the address of the controller that executes the command. 0 stands for the BMC.
	Responder, LUN byte
}

// Code is the completion code of a command that the BMC has refused (IPMI 2.0, table 5-2).
type Code byte

func (c Code) Error() string {
	return fmt.Sprintf("the BMC refuses the command with completion code %#02x", byte(c))
}

// Session is an authenticated session with a BMC. It is not safe for concurrent use.
type Session struct {
	conn net.Conn
	keys keys
	// Each side addresses its datagrams with the ID that the other side has chosen.
	ownID, bmcID uint32

	sent       uint32 // session sequence number of the last datagram sent
	received   uint32 // session sequence number of the last reply
	anyReply   bool   // whether received is valid
	request    byte   // request sequence number of the last request
	unanswered int
}

// Do executes a command and returns the data of its reply. It returns a Code if the BMC refuses the command.
func (s *Session) Do(ctx context.Context, r Request) ([]byte, error) {
	if s.unanswered >= maxUnanswered {
		return nil, fmt.Errorf("%w to the last %d requests", ErrNoReply, s.unanswered)
	}
	s.unanswered++
	s.request = (s.request + 1) % 64
	message := r.encode(s.request)
	var reply []byte
	err := exchange(ctx, s.conn, func() []byte {
		s.sent++ // a BMC ignores a datagram whose number it has seen
		return s.keys.seal(s.bmcID, s.sent, message)
	}, func(datagram []byte) bool {
		sequence, message, ok := s.keys.open(s.ownID, datagram)
		if !ok || s.anyReply && int32(sequence-s.received) <= 0 {
			return false
		}
		s.received, s.anyReply = sequence, true
		reply, ok = r.decodeReply(s.request, message)
		return ok
	})
	if err != nil {
		return nil, err
	}
	s.unanswered = 0
	if reply[0] != 0 {
		return nil, Code(reply[0])
	}
	return reply[1:], nil
}

// Close logs out and closes the connection.
func (s *Session) Close(ctx context.Context) {
	// If the request is lost, the BMC ends the idle session by itself.
	_, _ = s.Do(ctx, Request{NetFn: NetFnApp, Command: closeSession, Data: le.AppendUint32(nil, s.bmcID)})
	s.conn.Close()
}

// exchange sends the datagram that next returns, and reads until accept returns true. It repeats that after Timeout.
// It sends nothing once ctx has ended.
func exchange(ctx context.Context, conn net.Conn, next func() []byte, accept func([]byte) bool) error {
	// An error means that the connection is closed, and then the read ends anyway.
	defer context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Now()) })()
	buffer, ignored := make([]byte, maxDatagram), 0
	for range attempts {
		if err := conn.SetReadDeadline(time.Now().Add(Timeout)); err != nil {
			return err
		}
		if deadline, ok := ctx.Deadline(); ctx.Err() != nil || ok && !time.Now().Before(deadline) {
			break
		}
		if _, err := conn.Write(next()); err != nil {
			return err
		}
		for {
			n, err := conn.Read(buffer)
			if errors.Is(err, os.ErrDeadlineExceeded) {
				break
			}
			if err != nil {
				return err
			}
			if accept(buffer[:n]) {
				return nil
			}
			ignored++
		}
	}
	if ignored > 0 {
		return fmt.Errorf("%w; ignored %d datagrams that are forged, damaged or late", ErrNoReply, ignored)
	}
	return ErrNoReply
}
