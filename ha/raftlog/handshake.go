package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// greeting is the first message in each direction of a connection. The client states the purpose of the connection and
// the intended recipient. The server accepts, or refuses with a reason.
//
//	1 byte    kind
//	2 bytes   length of the text, big endian
//	          text: the member ID or host name of the recipient, or the reason for a refusal
//	          zeros up to greetingSize
//
// A greeting is larger than a jumbo frame on purpose. A LAN that drops large frames would carry the TCP handshake,
// but no large log entries. On such a LAN the greeting gets no response, so the other LAN is used.
type greeting struct {
	kind byte
	text string
}

const (
	greetingSize = 9216
	maxGreeting  = 1024 // bytes of text
)

// Kinds of greetings. A datagram request (request.go) begins with a greeting too, without the zeros.
const (
	kindRaft    = 'R' // Raft RPCs, over TCP or as datagrams, addressed to a member ID
	kindSession = 'S' // a TCP connection that starts a datagram session, addressed to a host name
	kindConfirm = 'C' // a datagram with a term query (confirm.go), addressed to a member ID
	kindQuery   = 'A' // a datagram with a status query (query.go), addressed to a host name
	kindCall    = 'H' // a datagram for the Handler, addressed to a host name
	agreed      = 'Y'
	refused     = 'N'
)

func (g greeting) encode() []byte {
	b := g.encodeShort()
	return append(b, make([]byte, greetingSize-len(b))...)
}

// encodeShort returns the greeting without the zeros.
func (g greeting) encodeShort() []byte {
	text := g.text[:min(len(g.text), maxGreeting)]
	return append(binary.BigEndian.AppendUint16([]byte{g.kind}, uint16(len(text))), text...)
}

func decodeGreeting(b []byte) (greeting, error) {
	if len(b) != greetingSize {
		return greeting{}, fmt.Errorf("the first message of the Raft connection has %d bytes, want %d",
			len(b), greetingSize)
	}
	g, _, err := decodeShortGreeting(b)
	return g, err
}

// decodeShortGreeting returns the greeting at the start of b, and the bytes that follow its text.
func decodeShortGreeting(b []byte) (g greeting, rest []byte, err error) {
	if len(b) < 3 {
		return greeting{}, nil, fmt.Errorf("the request has %d bytes, want at least 3", len(b))
	}
	n := int(binary.BigEndian.Uint16(b[1:]))
	if most := min(maxGreeting, len(b)-3); n > most {
		return greeting{}, nil, fmt.Errorf("the text in the first message has %d bytes, want at most %d", n, most)
	}
	return greeting{b[0], string(b[3 : 3+n])}, b[3+n:], nil
}

func readGreeting(r io.Reader) (greeting, error) {
	b := make([]byte, greetingSize)
	if _, err := io.ReadFull(r, b); err != nil {
		return greeting{}, err
	}
	return decodeGreeting(b)
}

// greet performs the client side of the greeting exchange.
func greet(conn io.ReadWriter, kind byte, whom string) error {
	if err := write(conn, greeting{kind, whom}.encode()); err != nil {
		return err
	}
	answer, err := readGreeting(conn)
	switch {
	case err != nil:
		return err
	case answer.kind != agreed:
		return &refusedError{answer.text}
	}
	return nil
}

// refusedError means that the server refused the greeting, usually because it is not the intended recipient.
type refusedError struct{ reason string }

func (e *refusedError) Error() string { return e.reason }

func isRefused(err error) bool {
	var r *refusedError
	return errors.As(err, &r)
}

func write(w io.Writer, b []byte) error {
	_, err := w.Write(b)
	return err
}
