// Package linktest creates a site's CA and host certificates for tests.
package linktest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// Site is a test CA that keeps its files in a temporary directory.
type Site struct {
	t    testing.TB
	dir  string
	cert *x509.Certificate
	key  *ecdsa.PrivateKey

	revoked int64 // the number of the last CRL

	// Valid returns the validity period for a new certificate. If it is nil, the period is now plus or minus one hour.
	Valid func(name string) (from, until time.Time)
}

// NewSite creates a CA.
func NewSite(t testing.TB) *Site {
	t.Helper()
	s := &Site{t: t, dir: t.TempDir()}
	s.cert, s.key = s.issue("ca", &x509.Certificate{
		IsCA:                  true,
		BasicConstraintsValid: true,
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}, nil, nil)
	return s
}

// Host issues a host certificate, and returns the paths of the certificate, its key and the CA's certificate.
func (s *Site) Host(name string) (cert, key, ca string) {
	s.t.Helper()
	s.issue(name, &x509.Certificate{DNSNames: []string{name}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}}, s.cert, s.key)
	return s.path(name + ".crt"), s.path(name + ".key"), s.path("ca.crt")
}

// Revocations returns the path of the CRL that Revoke writes.
func (s *Site) Revocations() string { return s.path("ca.crl") }

// Revoke writes a CRL (RFC 5280, section 5) that lists exactly the latest certificates of the named hosts.
func (s *Site) Revoke(names ...string) {
	s.t.Helper()
	s.revoked++
	list := &x509.RevocationList{
		Number:     big.NewInt(s.revoked),
		ThisUpdate: time.Now(),
		NextUpdate: time.Now().Add(time.Hour),
	}
	for _, name := range names {
		text, err := os.ReadFile(s.path(name + ".crt"))
		s.must(err)
		block, _ := pem.Decode(text)
		c, err := x509.ParseCertificate(block.Bytes)
		s.must(err)
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries, x509.RevocationListEntry{
			SerialNumber:   c.SerialNumber,
			RevocationTime: time.Now(),
		})
	}
	der, err := x509.CreateRevocationList(rand.Reader, list, s.cert, s.key)
	s.must(err)
	s.save("ca.crl", "X509 CRL", der)
}

func (s *Site) path(name string) string { return filepath.Join(s.dir, name) }

func (s *Site) issue(name string, c, by *x509.Certificate,
	signer *ecdsa.PrivateKey) (*x509.Certificate, *ecdsa.PrivateKey) {
	s.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	s.must(err)
	c.SerialNumber, c.Subject = big.NewInt(time.Now().UnixNano()), pkix.Name{CommonName: name}
	c.NotBefore, c.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	if s.Valid != nil {
		c.NotBefore, c.NotAfter = s.Valid(name)
	}
	if by == nil {
		by, signer = c, key
	}
	der, err := x509.CreateCertificate(rand.Reader, c, by, &key.PublicKey, signer)
	s.must(err)
	raw, err := x509.MarshalPKCS8PrivateKey(key)
	s.must(err)
	s.save(name+".crt", "CERTIFICATE", der)
	s.save(name+".key", "PRIVATE KEY", raw)
	parsed, err := x509.ParseCertificate(der)
	s.must(err)
	return parsed, key
}

func (s *Site) save(name, kind string, der []byte) {
	s.t.Helper()
	s.must(os.WriteFile(s.path(name), pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600))
}

func (s *Site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}
