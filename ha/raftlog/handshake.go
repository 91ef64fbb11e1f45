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
// A greeting is larger than a jumbo frame on purpose. A LAN that drops large frames would carry the TCP handshake and
// the heartbeats, but no log entries. On such a LAN the greeting gets no response, so the other LAN is used.
type greeting struct {
	kind byte
	text string
}

const (
	greetingSize = 9216
	maxGreeting  = 1024 // bytes of text
)

const (
	kindRaft    = 'R' // Raft RPCs, addressed to a member ID
	kindConfirm = 'C' // term queries (confirm.go), addressed to a member ID
	kindQuery   = 'A' // status queries (query.go), addressed to a host name
	agreed      = 'Y'
	refused     = 'N'
)

func (g greeting) encode() []byte {
	text := g.text[:min(len(g.text), maxGreeting)]
	b := make([]byte, greetingSize)
	b[0] = g.kind
	binary.BigEndian.PutUint16(b[1:], uint16(len(text)))
	copy(b[3:], text)
	return b
}

func decodeGreeting(b []byte) (greeting, error) {
	if len(b) != greetingSize {
		return greeting{}, fmt.Errorf("the first message of the Raft connection has %d bytes, want %d",
			len(b), greetingSize)
	}
	n := int(binary.BigEndian.Uint16(b[1:]))
	if n > maxGreeting {
		return greeting{}, fmt.Errorf("the text in the connection's first message has %d bytes, want at most %d",
			n, maxGreeting)
	}
	return greeting{b[0], string(b[3 : 3+n])}, nil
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
