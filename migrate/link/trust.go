package link

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"time"
)

// Files holds the paths of a host's certificate, its private key and the site's CA certificate, all in PEM.
type Files struct {
	Cert string `json:"cert"`
	Key  string `json:"key"`
	CA   string `json:"ca"`
	// Revoked lists serial numbers (Serial) of certificates that are refused.
	Revoked []string `json:"revoked,omitempty"`
	// Renewals has, by serial number, the lowest count of renewals that a certificate must have. See Superseded.
	Renewals map[string]uint64 `json:"renewals,omitempty"`
	// Role, if not "", is the organisational unit that the peer's certificate must have. Without it, any certificate
	// of the CA that has the peer's name is accepted.
	Role string `json:"role,omitempty"`
}

// Load returns a TLS 1.3 configuration for both clients and servers. Each side must present a certificate from the
// site's CA, and the client also checks the server's name. See LoadRevoking for the validation rules.
func (f Files) Load() (*tls.Config, error) {
	return f.LoadRevoking(func(serial string) bool { return slices.Contains(f.Revoked, serial) })
}

// LoadRevoking is like Load, but calls revoked during each handshake, so that the set of revoked certificates can
// change.
//
// A certificate is accepted if the site's CA has signed it for this use (RFC 5280, 6.1, except 6.1.3 (a)(2)) and it is
// not revoked. Validity dates are ignored. Otherwise a clock jump or an expired certificate would make a host lose its
// lease and stop its protection guests. Servers that accept users must check the dates of user certificates themselves.
func (f Files) LoadRevoking(revoked func(serial string) bool) (*tls.Config, error) {
	return f.LoadAdmitting(func(c *x509.Certificate) error {
		if serial := SerialOf(c); revoked(serial) {
			return fmt.Errorf("the certificate of %s with the serial number %s is revoked", c.Subject.CommonName, serial)
		}
		return Superseded(c, f.Renewals)
	})
}

// LoadAdmitting is like LoadRevoking, but refuses each certificate of the CA for which admit returns an error.
func (f Files) LoadAdmitting(admit func(*x509.Certificate) error) (*tls.Config, error) {
	var c Credentials
	if _, err := c.Load(f); err != nil {
		return nil, err
	}
	return c.config(f.Role, admit), nil
}

// Serial formats a certificate's serial number in hexadecimal, without leading zeros.
func Serial(n *big.Int) string { return n.Text(16) }

// always is the fixed time at which certificates are verified, so that their real dates do not matter.
var always = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// dateless returns a copy of the certificate whose validity period is the fixed verification time.
func dateless(c *x509.Certificate) *x509.Certificate {
	copied := *c
	copied.NotBefore, copied.NotAfter = always, always
	return &copied
}

func parseCAs(path string, rest []byte) (*x509.CertPool, error) {
	pool, found := x509.NewCertPool(), false
	for {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			break
		}
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		pool.AddCert(dateless(c))
		found = true
	}
	if !found {
		return nil, fmt.Errorf("%s holds no certificate", path)
	}
	return pool, nil
}

// trust verifies the peer's certificate.
type trust struct {
	authority *x509.CertPool
	role      string
	admit     func(*x509.Certificate) error
}

// server verifies a server's certificate, which must also be valid for the dialled name.
func (t trust) server(s tls.ConnectionState) error {
	if err := t.member(s, x509.ExtKeyUsageServerAuth); err != nil {
		return err
	}
	leaf := s.PeerCertificates[0]
	if err := leaf.VerifyHostname(s.ServerName); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: s.PeerCertificates, Err: err}
	}
	return nil
}

// client verifies a client's certificate.
func (t trust) client(s tls.ConnectionState) error { return t.member(s, x509.ExtKeyUsageClientAuth) }

func (t trust) member(s tls.ConnectionState, use x509.ExtKeyUsage) error {
	if len(s.PeerCertificates) == 0 {
		return errors.New("the peer presented no certificate")
	}
	between := x509.NewCertPool()
	for _, c := range s.PeerCertificates[1:] {
		between.AddCert(dateless(c))
	}
	leaf := s.PeerCertificates[0]
	_, err := dateless(leaf).Verify(x509.VerifyOptions{
		Roots:         t.authority,
		Intermediates: between,
		CurrentTime:   always,
		KeyUsages:     []x509.ExtKeyUsage{use},
	})
	if has := leaf.Subject.OrganizationalUnit; err == nil && t.role != "" && !slices.Equal(has, []string{t.role}) {
		err = fmt.Errorf("the certificate of %s has the role %v; want %s", leaf.Subject.CommonName, has, t.role)
	}
	if err == nil {
		err = t.admit(leaf)
	}
	if err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: s.PeerCertificates, Err: err}
	}
	return nil
}

// expecting returns a server configuration that accepts only a client certificate for the given name. It keeps the
// other checks of config, whether or not config comes from Load.
func expecting(config *tls.Config, name string) (*tls.Config, error) {
	if config.GetConfigForClient != nil {
		serving, err := config.GetConfigForClient(nil) // LoadRevoking's callback ignores its argument
		if err != nil {
			return nil, err
		}
		config = serving
	}
	config = config.Clone()
	member := config.VerifyConnection
	config.VerifyConnection = func(s tls.ConnectionState) error {
		if member != nil {
			if err := member(s); err != nil {
				return err
			}
		}
		if len(s.PeerCertificates) == 0 {
			return errors.New("no certificate")
		}
		return s.PeerCertificates[0].VerifyHostname(name)
	}
	return config, nil
}
