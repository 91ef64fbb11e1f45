package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// greeting is the first thing that each side of a connection sends. The caller says what
// the connection is for and whom it means; the other side agrees or says why not.
//
//	1 byte    kind
//	2 bytes   length of the text, big endian
//	          text: the member or host that is called, or the reason of a refusal
//	          zeros up to greetingSize
//
// Each fills more than a jumbo frame. A LAN that passes small frames only would carry a
// TCP connection and its heartbeats, and then no entry of the log: there the greeting
// gets no answer, and the other LAN is used.
type greeting struct {
	kind byte
	text string
}

const (
	greetingSize = 9216
	maxGreeting  = 1024 // bytes of text
)

const (
	kindRaft    = 'R' // raft's own RPCs, to a member
	kindConfirm = 'C' // see confirm.go, to a member
	kindAsk     = 'A' // see query.go, to a host by its name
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
		return greeting{}, fmt.Errorf("a greeting of %d bytes, want %d", len(b), greetingSize)
	}
	n := int(binary.BigEndian.Uint16(b[1:]))
	if n > maxGreeting {
		return greeting{}, fmt.Errorf("a greeting with a text of %d bytes, at most %d", n, maxGreeting)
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

// greet is the caller's side.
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

// refusedError is the other side's word that it is not the one who is called.
type refusedError struct{ why string }

func (e *refusedError) Error() string { return e.why }

func isRefused(err error) bool {
	var r *refusedError
	return errors.As(err, &r)
}

func write(w io.Writer, b []byte) error {
	_, err := w.Write(b)
	return err
}
