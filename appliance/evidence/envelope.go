package evidence

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"bumpless/migrate/link"
)

// Types of the payload (in-toto attestation framework, v1).
const (
	payloadType   = "application/vnd.in-toto+json"
	statementType = "https://in-toto.io/Statement/v1"
	predicateType = "urn:x-bumpless:record:1"
)

// Envelope is a signed record in the DSSE v1 format (github.com/secure-systems-lab/dsse). Each signature includes
// the signer's certificate, so a verifier needs only the site's CA certificate. Byte fields are encoded in base64.
type Envelope struct {
	PayloadType string      `json:"payloadType"`
	Payload     []byte      `json:"payload"`
	Signatures  []Signature `json:"signatures"`
}

// Signature is one host's signature of an Envelope.
type Signature struct {
	KeyID string `json:"keyid"` // serial number of the certificate
	Sig   []byte `json:"sig"`   // ECDSA over SHA-256, ASN.1
	// Certificate is the signer's certificate in DER encoding.
	Certificate []byte `json:"certificate"`
}

// maxSignatures limits the signatures in an envelope. It is large enough for every host to sign.
const maxSignatures = 16

// statement is the in-toto statement that forms the payload of an Envelope.
type statement struct {
	Type          string    `json:"_type"`
	Subject       []subject `json:"subject"`
	PredicateType string    `json:"predicateType"`
	Predicate     Record    `json:"predicate"`
}

type subject struct {
	Name   string            `json:"name"`
	Digest map[string]string `json:"digest"`
}

// seal encodes a record as an unsigned envelope.
func seal(r Record) (Envelope, error) {
	payload, err := json.Marshal(statement{statementType, subjects(r), predicateType, r})
	if err != nil {
		return Envelope{}, fmt.Errorf("encode record %s: %w", r.ID, err)
	}
	if len(payload) > MaxBytes {
		return Envelope{}, fmt.Errorf("encode record %s: %d bytes, at most %d", r.ID, len(payload), MaxBytes)
	}
	return Envelope{PayloadType: payloadType, Payload: payload}, nil
}

// subjects returns the in-toto subjects of a record: the digests of the hosts' programs and configurations.
func subjects(r Record) []subject {
	list := []subject{}
	add := func(name, digest string) {
		s := subject{name, map[string]string{"sha256": digest}}
		if digest != "" && !slices.ContainsFunc(list, func(x subject) bool { return x.Digest["sha256"] == digest }) {
			list = append(list, s)
		}
	}
	for _, h := range r.Hosts {
		add("bumpless of "+h.Name, h.Program)
		add("site file of "+h.Name, h.SiteFile)
	}
	return list
}

// Record decodes and validates the record in the envelope. It does not verify the signatures.
func (e Envelope) Record() (Record, error) {
	var s statement
	switch {
	case e.PayloadType != payloadType:
		return Record{}, fmt.Errorf("read a record: payload type %.80q, want %q", e.PayloadType, payloadType)
	case len(e.Payload) > MaxBytes:
		return Record{}, fmt.Errorf("read a record: %d bytes, at most %d", len(e.Payload), MaxBytes)
	case len(e.Signatures) > maxSignatures:
		return Record{}, fmt.Errorf("read a record: %d signatures, at most %d", len(e.Signatures), maxSignatures)
	}
	if err := json.Unmarshal(e.Payload, &s); err != nil {
		return Record{}, fmt.Errorf("read a record: %w", err)
	}
	if s.Type != statementType || s.PredicateType != predicateType {
		return Record{}, fmt.Errorf("read a record: unsupported statement type %.80q or predicate type %.80q", s.Type,
			s.PredicateType)
	}
	if err := s.Predicate.check(); err != nil {
		return Record{}, fmt.Errorf("read a record: %w", err)
	}
	return s.Predicate, nil
}

// Digest returns the SHA-256 hash of the payload in hexadecimal.
func (e Envelope) Digest() string {
	sum := sha256.Sum256(e.Payload)
	return hex.EncodeToString(sum[:])
}

// signedBytes returns the bytes that a signature covers, in DSSE's pre-authentication encoding.
func (e Envelope) signedBytes() []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "DSSEv1 %d %s %d ", len(e.PayloadType), e.PayloadType, len(e.Payload))
	b.Write(e.Payload)
	return b.Bytes()
}

// Signer signs records with a host's certificate and private key.
type Signer struct{ pair func() tls.Certificate }

// NewSigner returns a Signer that calls pair for each signature, so that the host's certificate can be renewed.
func NewSigner(pair func() tls.Certificate) *Signer { return &Signer{pair} }

// LoadSigner returns a Signer that uses the host's TLS certificate and key files.
func LoadSigner(cert, key string) (*Signer, error) {
	pair, err := tls.LoadX509KeyPair(cert, key)
	if err != nil {
		return nil, fmt.Errorf("load the key that signs records: %w", err)
	}
	return NewSigner(func() tls.Certificate { return pair }), nil
}

// Sign returns this host's signature of the envelope's payload.
func (s *Signer) Sign(e Envelope) (Signature, error) {
	pair, sum := s.pair(), sha256.Sum256(e.signedBytes())
	key, ok := pair.PrivateKey.(crypto.Signer)
	if !ok {
		return Signature{}, errors.New("sign a record: the host's key cannot sign")
	}
	sig, err := key.Sign(rand.Reader, sum[:], crypto.SHA256)
	if err != nil {
		return Signature{}, fmt.Errorf("sign a record: %w", err)
	}
	return Signature{KeyID: pair.Leaf.SerialNumber.Text(16), Sig: sig, Certificate: pair.Leaf.Raw}, nil
}

// hostRole is the organisational unit in a host's certificate.
const hostRole = "HOST"

// Signers returns the names of the hosts that signed the envelope. It returns an error if any signature is invalid.
func (e Envelope) Signers(authority *x509.CertPool) (hosts []string, err error) {
	sum := sha256.Sum256(e.signedBytes())
	for i, s := range e.Signatures {
		host, err := s.verify(sum[:], authority)
		if err != nil {
			return nil, fmt.Errorf("signature %d: %w", i+1, err)
		}
		if !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	return hosts, nil
}

// verifyTime is the fixed time at which certificates are verified, so that their expiry is ignored.
var verifyTime = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// withoutExpiry returns a copy of the certificate c that is valid at verifyTime. Expiry is ignored because audit
// records outlive the certificates that signed them, and because a host's clock may be wrong.
func withoutExpiry(c *x509.Certificate) *x509.Certificate {
	copied := *c
	copied.NotBefore, copied.NotAfter = verifyTime, verifyTime
	return &copied
}

// Authority reads the site's CAs, also the retired CAs, from a PEM file and returns a pool for verifying signatures.
func Authority(file string) (*x509.CertPool, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read the certificate: %w", err)
	}
	return ParseAuthority(file, text)
}

// ParseAuthority is like Authority, but takes the content of the file.
func ParseAuthority(file string, text []byte) (*x509.CertPool, error) {
	pool, found := x509.NewCertPool(), false
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" && block.Type != link.RetiredCA {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("read the certificate %s: %w", file, err)
		}
		pool.AddCert(withoutExpiry(c))
		found = true
	}
	if !found {
		return nil, fmt.Errorf("read the certificate: %s contains no PEM certificate", file)
	}
	return pool, nil
}

// verify verifies the signature of the digest sum and returns the name of the host that signed.
func (s Signature) verify(sum []byte, authority *x509.CertPool) (string, error) {
	c, err := x509.ParseCertificate(s.Certificate)
	if err != nil {
		return "", fmt.Errorf("parse the signer's certificate: %w", err)
	}
	name := c.Subject.CommonName
	if _, err := withoutExpiry(c).Verify(x509.VerifyOptions{
		Roots:       authority,
		CurrentTime: verifyTime,
		KeyUsages:   []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	}); err != nil {
		return "", fmt.Errorf("the certificate of %.80q was not issued by this site's CA: %w", name, err)
	}
	if !slices.Equal(c.Subject.OrganizationalUnit, []string{hostRole}) {
		return "", fmt.Errorf("%.80q is not a host", name)
	}
	key, ok := c.PublicKey.(*ecdsa.PublicKey)
	if !ok {
		return "", errors.New("the signer's key is not an ECDSA key")
	}
	if !ecdsa.VerifyASN1(key, sum, s.Sig) {
		return "", fmt.Errorf("the signature of host %s does not match the content: the record was changed", name)
	}
	return name, nil
}

// Records decodes the record in each envelope. It does not check the signatures.
func Records(envelopes []Envelope) ([]Record, error) {
	list := []Record{}
	for _, e := range envelopes {
		r, err := e.Record()
		if err != nil {
			return nil, err
		}
		list = append(list, r)
	}
	return list, nil
}
