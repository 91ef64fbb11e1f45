package rmcp

import (
	"bytes"
	"context"
	"crypto/aes"
	"errors"
	"net"
	"os"
	"slices"
	"testing"
	"time"
)

// wire is a connection whose peer answers each datagram with the results of reply. A read without a datagram times out
// at once.
type wire struct {
	net.Conn
	reply  func(datagram []byte) [][]byte
	queue  [][]byte
	writes int
}

func (w *wire) SetReadDeadline(time.Time) error { return nil }
func (w *wire) Close() error                    { return nil }

func (w *wire) Write(b []byte) (int, error) {
	w.writes++
	w.queue = append(w.queue, w.reply(b)...)
	return len(b), nil
}

func (w *wire) Read(b []byte) (int, error) {
	if len(w.queue) == 0 {
		return 0, os.ErrDeadlineExceeded
	}
	n := copy(b, w.queue[0])
	w.queue = w.queue[1:]
	return n, nil
}

const ownID, bmcID = 7, 9

var status = Request{NetFn: NetFnChassis, Command: 1}

func testKeys(secret byte) keys {
	block, _ := aes.NewCipher(bytes.Repeat([]byte{secret}, 16)) // the size is valid
	return keys{suite: suites[0], integrity: []byte{secret}, block: block}
}

// established returns a session whose last reply had the sequence number 10, and whose next request has the number 1.
func established(replies ...[]byte) *Session {
	return &Session{conn: &wire{reply: func([]byte) [][]byte { return replies }}, keys: testKeys(1), ownID: ownID,
		bmcID: bmcID, received: 10, anyReply: true}
}

func statusReply(request, data byte) []byte {
	return []byte{consoleAddress, (NetFnChassis + 1) << 2, 0, bmcAddress, request << 2, status.Command, 0, data, 0}
}

func TestOnlyAnAuthenticReplyCounts(t *testing.T) {
	k, off := testKeys(1), statusReply(1, 0)
	genuine := k.seal(ownID, 11, off)
	otherCommand, otherFunction := slices.Clone(off), slices.Clone(off)
	otherCommand[5], otherFunction[1] = 2, (NetFnApp+1)<<2
	forged := map[string][]byte{
		"another key":                  testKeys(2).seal(ownID, 11, off),
		"another session":              k.seal(ownID+1, 11, off),
		"a repeated sequence number":   k.seal(ownID, 10, off),
		"an old sequence number":       k.seal(ownID, 3, off),
		"another request":              k.seal(ownID, 11, statusReply(2, 0)),
		"another command":              k.seal(ownID, 11, otherCommand),
		"another network function":     k.seal(ownID, 11, otherFunction),
		"the request, reflected":       k.seal(bmcID, 11, status.encode(1)),
		"no integrity code":            genuine[:len(genuine)-k.suite.codeBytes],
		"plain text":                   encodeDatagram(0, ownID, 11, off),
		"signed, but not encrypted":    k.sign(encodeDatagram(0x40, ownID, 11, off)),
		"signed, with a partial block": k.sign(encodeDatagram(payloadSealed, ownID, 11, make([]byte, 33))),
	}
	for name, datagram := range forged {
		if data, err := established(datagram).Do(t.Context(), status); !errors.Is(err, ErrNoReply) {
			t.Errorf("%s: Do() = %x, %v; want no reply", name, data, err)
		}
		data, err := established(datagram, k.seal(ownID, 12, statusReply(1, 1))).Do(t.Context(), status)
		if err != nil || !bytes.Equal(data, []byte{1}) {
			t.Errorf("%s, then the true reply: Do() = %x, %v; want the true reply", name, data, err)
		}
	}
	for bit := 8 * len(rmcpHeader); bit < 8*len(genuine); bit++ {
		changed := slices.Clone(genuine)
		changed[bit/8] ^= 1 << (bit % 8)
		if _, err := established(changed).Do(t.Context(), status); err == nil {
			t.Errorf("a reply in which bit %d is flipped counts", bit)
		}
	}
}

// An attacker withholds a true "off", and delivers it when the request sequence number comes round again.
func TestWithheldReplyDoesNotCountLater(t *testing.T) {
	k := testKeys(1)
	withheld := k.seal(ownID, 11, statusReply(1, 0))
	for _, forwardsOthers := range []bool{false, true} {
		s := established()
		for i := range 65 {
			s.conn.(*wire).reply = func([]byte) [][]byte {
				switch {
				case i == 64:
					return [][]byte{withheld}
				case i > 0 && forwardsOthers:
					return [][]byte{k.seal(ownID, uint32(11+i), statusReply(s.request, 1))}
				}
				return nil
			}
			if data, err := s.Do(t.Context(), status); err == nil && data[0] == 0 {
				t.Errorf("request %d accepts the reply to request 0; other replies arrived: %v", i, forwardsOthers)
			}
		}
	}
}

func TestNothingIsSentAfterTheDeadline(t *testing.T) {
	ctx, cancel := context.WithDeadline(t.Context(), time.Now())
	defer cancel()
	s := established()
	if _, err := s.Do(ctx, status); err == nil || s.conn.(*wire).writes != 0 {
		t.Errorf("Do() = %v after %d datagrams; want an error and none", err, s.conn.(*wire).writes)
	}
}

// impostor answers a login without knowing the password. It selects the algorithm "none" for everything, and fills the
// other fields with filler.
func impostor(filler []byte) *wire {
	var id []byte
	return &wire{reply: func(b []byte) [][]byte {
		if b[4] != formatRMCPPlus {
			return [][]byte{b}
		}
		if b[5] == payloadOpenSession {
			id = b[headerBytes+4:][:4]
		}
		return [][]byte{encodeDatagram(b[5]+1, 0, 0, slices.Concat([]byte{b[headerBytes], 0, 0, 0}, id, filler))}
	}}
}

func FuzzLogin(f *testing.F) {
	for _, size := range []int{0, 4, 28, 32, 64} {
		f.Add(make([]byte, size))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, w := range []*wire{impostor(b), {reply: func([]byte) [][]byte { return [][]byte{b} }}} {
			if s, _ := Login(t.Context(), w, "user", "password"); s != nil {
				t.Errorf("a peer without the password has agreed on a key")
			}
		}
	})
}

// FuzzSealedReply sends what a faulty BMC can send: arbitrary bytes with a valid integrity code.
func FuzzSealedReply(f *testing.F) {
	f.Add(statusReply(1, 0))
	f.Add(make([]byte, 32))
	f.Fuzz(func(t *testing.T, b []byte) {
		k := testKeys(1)
		for _, datagram := range [][]byte{
			k.seal(ownID, 11, b), k.sign(encodeDatagram(payloadSealed, ownID, 11, b)),
			k.sign(append([]byte(rmcpHeader), b...)),
		} {
			_, _ = established(datagram).Do(t.Context(), status) // it must not panic
		}
	})
}
