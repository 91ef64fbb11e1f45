package pki

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"
)

const pemKey = "EC PRIVATE KEY"

func newKey() (*ecdsa.PrivateKey, error) { return ecdsa.GenerateKey(elliptic.P256(), rand.Reader) }

func encodeKey(key crypto.PrivateKey) ([]byte, error) {
	ec, ok := key.(*ecdsa.PrivateKey)
	if !ok {
		return nil, errors.New("the key is not an ECDSA key")
	}
	der, err := x509.MarshalECPrivateKey(ec)
	return encode(pemKey, der), err
}

// parseKeys returns the ECDSA keys in a PEM text, in the format of SEC 1 or PKCS #8.
func parseKeys(text []byte) (keys []*ecdsa.PrivateKey, _ error) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		var key any
		var err error
		switch block.Type {
		case pemKey:
			key, err = x509.ParseECPrivateKey(block.Bytes)
		case "PRIVATE KEY":
			key, err = x509.ParsePKCS8PrivateKey(block.Bytes)
		default:
			continue
		}
		ec, ok := key.(*ecdsa.PrivateKey)
		if err != nil || !ok {
			return nil, errors.Join(errors.New("want an ECDSA key"), err)
		}
		keys = append(keys, ec)
	}
	if len(keys) == 0 && len(text) > 0 {
		return nil, errors.New("the key is not PEM")
	}
	return keys, nil
}

// readKeys returns the keys in a file, or none if the file does not exist.
func readKeys(path string) ([]*ecdsa.PrivateKey, error) {
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	keys, err := parseKeys(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return keys, nil
}

// ensureKey returns the last key in a file. It creates the file if necessary.
func ensureKey(path string) (*ecdsa.PrivateKey, error) {
	keys, err := readKeys(path)
	if err != nil {
		return nil, err
	}
	if len(keys) > 0 {
		return keys[len(keys)-1], nil
	}
	key, err := newKey()
	if err != nil {
		return nil, err
	}
	return key, writeKeys(path, key)
}

// keyOf returns the key that belongs to a certificate, or nil.
func keyOf(c *x509.Certificate, keys []*ecdsa.PrivateKey) *ecdsa.PrivateKey {
	for _, key := range keys {
		if key.PublicKey.Equal(c.PublicKey) {
			return key
		}
	}
	return nil
}

// caTemplate describes a CA. It has no limit on the path's length, because an online CA signs its successor.
func caTemplate(subject pkix.Name, now time.Time) *x509.Certificate {
	return &x509.Certificate{
		SerialNumber: serial(), Subject: subject,
		NotBefore: now.Add(-time.Hour), NotAfter: now.AddDate(authorityYears, 0, 0),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
}

// leafTemplate describes a certificate with the uses that the subject's role needs.
func leafTemplate(subject pkix.Name, now, end time.Time) *x509.Certificate {
	usage := []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	switch subject.OrganizationalUnit[0] {
	case HostRole, relayRole:
		usage = append(usage, x509.ExtKeyUsageServerAuth)
	case LogReceiverRole:
		usage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	}
	return &x509.Certificate{
		SerialNumber: serial(), Subject: subject, NotBefore: now.Add(-time.Hour), NotAfter: end,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: usage, BasicConstraintsValid: true,
	}
}

func sign(template, issuer *x509.Certificate, key *ecdsa.PublicKey, by *ecdsa.PrivateKey) (*x509.Certificate, error) {
	der, err := x509.CreateCertificate(rand.Reader, template, issuer, key, by)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}
