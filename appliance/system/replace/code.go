package replace

import (
	"bytes"
	"crypto/ed25519"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	"strings"
	"time"
)

// Code is the pairing code that a new machine shows on its console, such as ABCD-EFGH-JKLM-NPQR.
type Code string

const (
	codeLength, groupLength = 16, 4
	// codeAlphabet omits characters that look alike in most fonts. Each character encodes 5 bits.
	codeAlphabet = "ABCDEFGHJKLMNPQRSTUVWXYZ23456789"
)

// NewCode returns a random pairing code for a new machine to show on its console.
func NewCode() Code {
	random := make([]byte, codeLength)
	_, _ = rand.Read(random) // never fails
	for i, r := range random {
		random[i] = codeAlphabet[int(r)%len(codeAlphabet)]
	}
	return grouped(string(random))
}

func grouped(characters string) Code {
	var groups []string
	for i := 0; i < len(characters); i += groupLength {
		groups = append(groups, characters[i:i+groupLength])
	}
	return Code(strings.Join(groups, "-"))
}

// ParseCode parses a pairing code that a user has copied from a new machine's console. It ignores case, spaces and
// hyphens.
func ParseCode(typed string) (Code, error) {
	characters := strings.NewReplacer("-", "", " ", "").Replace(strings.ToUpper(typed))
	if len(characters) != codeLength {
		return "", fmt.Errorf("a pairing code has %d characters, such as ABCD-EFGH-JKLM-NPQR; you typed %d",
			codeLength, len(characters))
	}
	if i := strings.IndexFunc(characters, func(r rune) bool { return !strings.ContainsRune(codeAlphabet, r) }); i >= 0 {
		return "", fmt.Errorf("a pairing code cannot contain %q; "+
			"it uses the digits 2 to 9 and all letters except I and O",
			characters[i:i+1])
	}
	return grouped(characters), nil
}

// rounds is the PBKDF2 iteration count for deriving keys from a pairing code. It makes each attempt to guess the code
// cost about 50 ms of CPU time.
const rounds = 200_000

// keys holds the two TLS private keys that are derived from a pairing code: one for the new machine, and one for the
// host that sets it up.
type keys struct{ machine, partner ed25519.PrivateKey }

func (c Code) keys() (k keys, err error) {
	seeds, err := pbkdf2.Key(sha256.New, string(c), []byte("bumpless successor 1"), rounds, 2*ed25519.SeedSize)
	if err != nil {
		return k, err
	}
	return keys{ed25519.NewKeyFromSeed(seeds[:ed25519.SeedSize]), ed25519.NewKeyFromSeed(seeds[ed25519.SeedSize:])}, nil
}

// errOtherCode means that the other end of the connection derived its TLS key from a different pairing code.
var errOtherCode = errors.New("the other machine uses a different pairing code")

// tlsConfig returns a TLS configuration that authenticates with the first key and accepts only a peer that has the
// second key.
func tlsConfig(own, other ed25519.PrivateKey) (*tls.Config, error) {
	// TLS needs a certificate, but the peer verifies only the public key in it.
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1),
		Subject:      pkix.Name{CommonName: "successor"},
		NotAfter:     time.Unix(1<<32, 0),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, own.Public(), own)
	if err != nil {
		return nil, err
	}
	return &tls.Config{
		MinVersion:             tls.VersionTLS13,
		Certificates:           []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: own}},
		ClientAuth:             tls.RequireAnyClientCert,
		SessionTicketsDisabled: true,
		InsecureSkipVerify:     true, // there is no CA; VerifyConnection pins the peer's key
		VerifyConnection: func(s tls.ConnectionState) error {
			if len(s.PeerCertificates) == 0 {
				return errOtherCode
			}
			key, ok := s.PeerCertificates[0].PublicKey.(ed25519.PublicKey)
			if !ok || !bytes.Equal(key, other.Public().(ed25519.PublicKey)) {
				return errOtherCode
			}
			return nil
		},
	}, nil
}
