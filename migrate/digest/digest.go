// Package digest proves that two hosts hold the same guest memory. It computes a keyed hash of each page and a sum
// of these hashes, which is the same in whatever sequence the pages arrive.
package digest

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"math/bits"
	"sync"
)

// Tag is the keyed hash of a page's content and address. A zero page has the zero tag, so untouched memory does not
// affect the sum.
type Tag [16]byte

// ContentHash is the keyed hash of a page's content, independent of the page's address.
type ContentHash [2]uint64

// Hasher computes tags with AES-GMAC, using the move's key and the page's address as the nonce. GMAC is a universal
// hash: two different contents at one address collide with a probability of 2^-120 over the choice of the key.
// Hardware computes it at several GB/s. The nonce is reused for a page's next content, which is safe because an
// attacker never sees the tags.
type Hasher struct {
	aead  cipher.AEAD
	block cipher.Block
}

// NewKey returns a random 16-byte key for one move.
func NewKey() ([]byte, error) {
	key := make([]byte, 16)
	if _, err := rand.Read(key); err != nil {
		return nil, fmt.Errorf("generate the digest key: %w", err)
	}
	return key, nil
}

// NewHasher returns a Hasher for a move's 16-byte key.
func NewHasher(key []byte) (*Hasher, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, fmt.Errorf("set up the memory digest: %w", err)
	}
	aead, err := cipher.NewGCM(block)
	if err != nil {
		return nil, fmt.Errorf("set up the memory digest: %w", err)
	}
	return &Hasher{aead, block}, nil
}

// Tag returns the keyed hash of a page's content and address. data is nil for a page of zeros.
func (h *Hasher) Tag(block int, index uint64, data []byte) (t Tag) {
	if data == nil {
		return Tag{}
	}
	s := scratches.Get().(*scratch)
	defer scratches.Put(s)
	binary.BigEndian.PutUint32(s.nonce[:], uint32(block))
	binary.BigEndian.PutUint64(s.nonce[4:], index)
	h.aead.Seal(s.out[:0], s.nonce[:], nil, data)
	return s.out
}

// scratch holds the arguments of the ciphers. Local variables would escape to the heap, once for every page.
type scratch struct {
	nonce [12]byte
	out   [aes.BlockSize]byte
}

var scratches = sync.Pool{New: func() any { return new(scratch) }}

// Content derives the address-independent hash of a page's content from the page's tag. GMAC masks a hash of the
// content with the encrypted nonce block (NIST SP 800-38D, 7.1), and Content removes that mask. The result identifies
// equal contents without access to the contents, with an error probability of 2^-120.
func (h *Hasher) Content(block int, index uint64, t Tag) ContentHash {
	s := scratches.Get().(*scratch)
	defer scratches.Put(s)
	mask := &s.out
	binary.BigEndian.PutUint32(mask[:], uint32(block))
	binary.BigEndian.PutUint64(mask[4:], index)
	binary.BigEndian.PutUint32(mask[12:], 1)
	h.block.Encrypt(mask[:], mask[:])
	return ContentHash{
		binary.BigEndian.Uint64(t[:]) ^ binary.BigEndian.Uint64(mask[:]),
		binary.BigEndian.Uint64(t[8:]) ^ binary.BigEndian.Uint64(mask[8:]),
	}
}

// Sum is the digest of a guest's memory: the sum of all pages' hashes (tags) modulo 2^128. Tags can be added in any
// sequence, and a page's old tag can be replaced.
type Sum struct{ high, low uint64 }

// Replace subtracts a page's old hash from the sum and adds its new hash.
func (d *Sum) Replace(oldHash, newHash Tag) {
	high, low := newHash.words()
	var carry uint64
	d.low, carry = bits.Add64(d.low, low, 0)
	d.high, _ = bits.Add64(d.high, high, carry)
	high, low = oldHash.words()
	d.low, carry = bits.Sub64(d.low, low, 0)
	d.high, _ = bits.Sub64(d.high, high, carry)
}

func (t Tag) words() (high, low uint64) {
	return binary.BigEndian.Uint64(t[:]), binary.BigEndian.Uint64(t[8:])
}

// Bytes returns the sum in its 16-byte wire format.
func (d Sum) Bytes() []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, d.high), d.low)
}
