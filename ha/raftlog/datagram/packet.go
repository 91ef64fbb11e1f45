package datagram

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"slices"
	"sync/atomic"
)

const (
	// MaxMessage is the maximum size of a request or a response in bytes.
	MaxMessage = maxParts * partSize

	maxParts = 60
	// partSize keeps a packet within IPv6's minimum MTU of 1280 bytes, so that a LAN that drops large frames carries it.
	partSize   = 1100
	idSize     = 8
	clearSize  = idSize + 8
	headerSize = 19
	tagSize    = 16
	maxPacket  = clearSize + headerSize + partSize + tagSize
	keySize    = 32
)

// Secret is the key material of one session: its ID and a key for each direction. It must be unpredictable, and must
// not be used for a second session.
type Secret [idSize + 2*keySize]byte

type sessionID [idSize]byte

// keys seals and opens the packets of one end of a session.
type keys struct {
	id            sessionID
	send, receive cipher.AEAD
	sent          atomic.Uint64
}

func newKeys(s Secret, client bool) *keys {
	k := &keys{id: sessionID(s[:idSize]), send: newAEAD(s[idSize:][:keySize]), receive: newAEAD(s[idSize+keySize:])}
	if !client {
		k.send, k.receive = k.receive, k.send
	}
	return k
}

func newAEAD(key []byte) cipher.AEAD {
	block, _ := aes.NewCipher(key)  // fails only for a wrong key size
	aead, _ := cipher.NewGCM(block) // fails only for a wrong block size
	return aead
}

// Kinds of packets.
const (
	kindPart    = 'P' // a part of a request or of a response
	kindWorking = 'W' // the server has the whole request, and its handler has not returned yet
)

type packet struct {
	kind         byte
	id, oldest   uint64
	index, parts uint8
	data         []byte
}

func (p packet) encode() []byte {
	b := append(make([]byte, 0, headerSize+len(p.data)), p.kind)
	b = binary.BigEndian.AppendUint64(b, p.id)
	b = binary.BigEndian.AppendUint64(b, p.oldest)
	return append(append(b, p.index, p.parts), p.data...)
}

func decodePacket(b []byte) (p packet, ok bool) {
	if len(b) < headerSize || len(b) > headerSize+partSize {
		return packet{}, false
	}
	p = packet{b[0], binary.BigEndian.Uint64(b[1:]), binary.BigEndian.Uint64(b[9:]), b[17], b[18], b[headerSize:]}
	return p, p.kind == kindWorking || p.kind == kindPart && p.index < p.parts && p.parts <= maxParts
}

func nonce(sealed []byte) []byte { return append(make([]byte, 4, 12), sealed[idSize:clearSize]...) }

func (k *keys) seal(p packet) []byte {
	b := append(make([]byte, 0, clearSize+headerSize+len(p.data)+tagSize), k.id[:]...)
	b = binary.BigEndian.AppendUint64(b, k.sent.Add(1))
	return k.send.Seal(b, nonce(b), p.encode(), k.id[:])
}

// open returns the content of an authentic packet. The content does not refer to b.
func (k *keys) open(b []byte) (p packet, ok bool) {
	if len(b) < clearSize || sessionID(b) != k.id {
		return packet{}, false
	}
	plain, err := k.receive.Open(nil, nonce(b), b[clearSize:], k.id[:])
	if err != nil {
		return packet{}, false
	}
	return decodePacket(plain)
}

// split returns the packets of a message of at most MaxMessage bytes.
func (k *keys) split(id, oldest uint64, message []byte) [][]byte {
	packets := make([][]byte, max(1, (len(message)+partSize-1)/partSize))
	for i := range packets {
		data := message[i*partSize : min((i+1)*partSize, len(message))]
		packets[i] = k.seal(packet{kindPart, id, oldest, uint8(i), uint8(len(packets)), data})
	}
	return packets
}

// assembly collects the parts of a message, from any path and any attempt.
type assembly [][]byte

// add stores a part, and returns the message if it is complete.
func (a *assembly) add(p packet) (message []byte, complete bool) {
	if *a == nil {
		*a = make(assembly, p.parts)
	}
	if len(*a) != int(p.parts) {
		return nil, false
	}
	(*a)[p.index] = p.data
	if slices.ContainsFunc(*a, func(part []byte) bool { return part == nil }) {
		return nil, false
	}
	return bytes.Join(*a, nil), true
}
