package enrolment

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base32"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// The layout of a token is: the version in the high four bits and the role in the lowest bit of one byte, the secret,
// the pin, an IPv4 or IPv6 address, and a checksum. With IPv4, that is 10 groups of 5 characters.
const (
	tokenVersion = 1
	secretSize   = 12
	pinSize      = 12
	checksumSize = 2
	fixedSize    = 1 + secretSize + pinSize + checksumSize
	groupSize    = 5
	maxTokenText = 200
)

// alphabet is Crockford's base 32, which has no I, L, O and U.
var alphabet = base32.NewEncoding("0123456789ABCDEFGHJKMNPQRSTVWXYZ").WithPadding(base32.NoPadding)

// lookalikes removes the separators, and corrects the letters that people mistake for digits.
var lookalikes = strings.NewReplacer("-", "", " ", "", "O", "0", "I", "1", "L", "1")

// Token lets one machine join a site.
type Token struct {
	// Witness is true if the token is for a witness. The site checks the role again.
	Witness bool
	// Server is the address of the server that has created the token. It has no zone.
	Server netip.Addr

	secret [secretSize]byte
	pin    [pinSize]byte
}

// NewToken returns a token with a random secret. It pins the named server of the CA ca.
func NewToken(ca *x509.Certificate, server string, address netip.Addr, witness bool) Token {
	t := Token{Witness: witness, Server: address.Unmap().WithZone(""), pin: pinOf(ca, server)}
	rand.Read(t.secret[:]) // documented never to fail
	return t
}

// pinOf includes the server's name, because a stolen witness has a host certificate of the same CA.
func pinOf(ca *x509.Certificate, server string) [pinSize]byte {
	sum := sha256.Sum256(slices.Concat(ca.RawTBSCertificate, []byte(server)))
	return [pinSize]byte(sum[:])
}

// IsFrom reports whether one of the named hosts has created the token under one of the CAs.
func (t Token) IsFrom(cas []*x509.Certificate, hosts []string) bool {
	return slices.ContainsFunc(cas, func(ca *x509.Certificate) bool {
		return slices.ContainsFunc(hosts, func(host string) bool { return pinOf(ca, host) == t.pin })
	})
}

// Text returns the token as people type it. It is not called String, so that formatting a Token does not reveal it.
func (t Token) Text() string {
	first := byte(tokenVersion << 4)
	if t.Witness {
		first |= 1
	}
	b := slices.Concat([]byte{first}, t.secret[:], t.pin[:], t.Server.AsSlice())
	var groups []string
	for group := range slices.Chunk(alphabet.AppendEncode(nil, binary.BigEndian.AppendUint16(b, crc(b))), groupSize) {
		groups = append(groups, string(group))
	}
	return strings.Join(groups, "-")
}

// String hides the secret.
func (Token) String() string { return "(join token)" }

// crc returns the CRC-16/CCITT of b. It detects each wrong character, and each swap of two neighbours.
func crc(b []byte) uint16 {
	sum := uint16(0xffff)
	for _, c := range b {
		sum ^= uint16(c) << 8
		for range 8 {
			sum = sum<<1 ^ 0x1021*(sum>>15)
		}
	}
	return sum
}

// ErrMistyped is returned by ParseToken for a text that no site has printed.
var ErrMistyped = errors.New("the token has a typing error")

// ParseToken parses the output of Token.Text, in any case and with or without dashes. Its errors do not quote the text.
func ParseToken(text string) (Token, error) {
	if len(text) > maxTokenText {
		return Token{}, fmt.Errorf("%w: it is too long", ErrMistyped)
	}
	text = lookalikes.Replace(strings.ToUpper(strings.TrimSpace(text)))
	if short := alphabet.EncodedLen(fixedSize + 4); len(text) != short && len(text) != alphabet.EncodedLen(fixedSize+16) {
		return Token{}, fmt.Errorf("%w: it has %d letters and digits; want %d", ErrMistyped, len(text), short)
	}
	b, err := alphabet.DecodeString(text)
	end := len(b) - checksumSize
	// The decoder skips newlines and ignores spare bits, so also compare the text with its canonical form.
	if err != nil || alphabet.EncodeToString(b) != text || crc(b[:end]) != binary.BigEndian.Uint16(b[end:]) {
		return Token{}, fmt.Errorf("%w: its check digits do not match; compare it with the original", ErrMistyped)
	}
	if b[0]&^1 != tokenVersion<<4 {
		return Token{}, errors.New("the token is from another release: install the site's release on this machine")
	}
	t := Token{Witness: b[0]&1 != 0, secret: [secretSize]byte(b[1:]), pin: [pinSize]byte(b[1+secretSize:])}
	t.Server, _ = netip.AddrFromSlice(b[1+secretSize+pinSize : end]) // the length was checked
	return t, nil
}

func (t Token) key() ed25519.PrivateKey {
	seed := sha256.Sum256(slices.Concat([]byte("bumpless site join token"), t.secret[:], t.pin[:]))
	return ed25519.NewKeyFromSeed(seed[:])
}

// Hash returns what the site stores. It is enough to recognise a request of the token's owner, but not to make one.
func (t Token) Hash() string { return hashOf(t.key().Public().(ed25519.PublicKey)) }

func hashOf(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}
