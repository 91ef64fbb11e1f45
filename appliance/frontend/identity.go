package frontend

import (
	"crypto/sha256"
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"strings"
)

// Identity is the certificate and the key with which a host's front ends identify themselves as TLS servers. Its owner
// has no rights in the site.
type Identity struct {
	CertPEM string `json:"cert_pem"`
	KeyPEM  string `json:"key_pem"`
}

// Certificate returns the identity for a tls.Config.
func (i Identity) Certificate() (tls.Certificate, error) {
	return tls.X509KeyPair([]byte(i.CertPEM), []byte(i.KeyPEM))
}

// Fingerprint returns the SHA-256 hash of the certificate as pairs of hexadecimal digits, or "" if there is none.
func (i Identity) Fingerprint() string {
	block, _ := pem.Decode([]byte(i.CertPEM)) // the rest holds intermediate certificates
	if block == nil {
		return ""
	}
	return strings.ReplaceAll(fmt.Sprintf("% X", sha256.Sum256(block.Bytes)), " ", ":")
}
