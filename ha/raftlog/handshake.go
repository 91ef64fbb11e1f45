package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"bumpless/ha/replicated"
)

// greeting is the first message in each direction of a connection. The client states the purpose of the connection and
// the intended recipient. The server accepts, or refuses with a reason. Each side states its identity.
//
//	1 byte    kind
//	2 bytes   length of the text, big endian
//	          text: the member ID or host name of the recipient, or the reason for a refusal
//	8 bytes   incarnation of the sender's log, big endian
//	          the sender's site ID, log ID, log's first host, member ID and boot ID, each after 1 byte with its length
//	          zeros up to greetingSize
//
// A greeting is larger than a jumbo frame on purpose. A LAN that drops large frames would carry the TCP handshake,
// but no large log entries. On such a LAN the greeting gets no response, so the other LAN is used.
type greeting struct {
	kind byte
	text string
	from replicated.Identity
}

func identityFields(id *replicated.Identity) [5]*string {
	return [...]*string{&id.Log.Origin, &id.Log.ID, &id.Log.Host, &id.Member, &id.Boot}
}

const (
	greetingSize = 9216
	maxGreeting  = 1024 // bytes of text
)

// Kinds of greetings. Each datagram request and response (request.go) begins with a greeting too, without the zeros.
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
	b := append(binary.BigEndian.AppendUint16(append(make([]byte, 0, 256), g.kind), uint16(len(text))), text...)
	b = binary.BigEndian.AppendUint64(b, g.from.Log.Incarnation)
	for _, f := range identityFields(&g.from) {
		n := min(len(*f), 255)
		b = append(append(b, byte(n)), (*f)[:n]...)
	}
	return b
}

func decodeGreeting(b []byte) (greeting, error) {
	if len(b) != greetingSize {
		return greeting{}, fmt.Errorf("the first message of the Raft connection has %d bytes, want %d",
			len(b), greetingSize)
	}
	g, _, err := decodeShortGreeting(b)
	return g, err
}

// decodeShortGreeting returns the greeting at the start of b, and the bytes that follow it.
func decodeShortGreeting(b []byte) (g greeting, rest []byte, err error) {
	if len(b) < 3 {
		return greeting{}, nil, fmt.Errorf("the request has %d bytes, want at least 3", len(b))
	}
	n := int(binary.BigEndian.Uint16(b[1:]))
	if most := min(maxGreeting, len(b)-3); n > most {
		return greeting{}, nil, fmt.Errorf("the text in the first message has %d bytes, want at most %d", n, most)
	}
	g, rest = greeting{kind: b[0], text: string(b[3 : 3+n])}, b[3+n:]
	if len(rest) < 8 {
		return greeting{}, nil, errNoIdentity
	}
	g.from.Log.Incarnation, rest = binary.BigEndian.Uint64(rest), rest[8:]
	for _, f := range identityFields(&g.from) {
		if len(rest) == 0 || len(rest) <= int(rest[0]) {
			return greeting{}, nil, errNoIdentity
		}
		end := 1 + int(rest[0])
		*f, rest = string(rest[1:end]), rest[end:]
	}
	if err := g.from.Log.Check(); err != nil {
		return greeting{}, nil, err
	}
	return g, rest, nil
}

var errNoIdentity = errors.New("the first message ends within the identity of its sender")

func readGreeting(r io.Reader) (greeting, error) {
	b := make([]byte, greetingSize)
	if _, err := io.ReadFull(r, b); err != nil {
		return greeting{}, err
	}
	return decodeGreeting(b)
}

// greet performs the client side of the greeting exchange.
func (s *stream) greet(conn io.ReadWriter, host string, kind byte, whom string) error {
	if err := write(conn, s.greeting(kind, whom).encode()); err != nil {
		return err
	}
	answer, err := readGreeting(conn)
	if err != nil {
		return err
	}
	return s.checkAnswer(host, kind, answer)
}

// greeting returns a greeting from this host.
func (s *stream) greeting(kind byte, text string) greeting { return greeting{kind, text, s.identity()} }

// checkAnswer returns an error if the host has refused a greeting of the given kind, or if its answer does not count.
func (s *stream) checkAnswer(host string, kind byte, answer greeting) error {
	if answer.kind != agreed {
		kind = kindQuery // learn of a newer log from a refusal too, but never join by it
	}
	err := s.checkSender(host, kind, answer.from)
	switch {
	case answer.kind != agreed:
		return &refusedError{answer.text}
	case err != nil:
		return fmt.Errorf("the machine that answers as host %s is refused: %w", host, err)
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
