package link

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
)

// Credentials holds a certificate, its key and the trusted CAs. They can be replaced while connections are open. The
// zero value is empty.
type Credentials struct{ current atomic.Pointer[loaded] }

type loaded struct {
	pair      tls.Certificate
	authority *x509.CertPool
	cert, cas []byte // the files' contents
}

// Load reads the files, and reports whether they have changed. After an error, c is unchanged.
func (c *Credentials) Load(f Files) (changed bool, err error) {
	if changed, err = c.load(f); err != nil {
		return c.load(f) // a renewal may have replaced the certificate and the key between the two reads
	}
	return changed, nil
}

func (c *Credentials) load(f Files) (changed bool, err error) {
	cert, certErr := os.ReadFile(f.Cert)
	cas, caErr := os.ReadFile(f.CA)
	if old := c.current.Load(); old != nil && bytes.Equal(cert, old.cert) && bytes.Equal(cas, old.cas) {
		return false, nil
	}
	next := &loaded{cert: cert, cas: cas}
	var keys []byte
	if err = certErr; err == nil {
		keys, err = os.ReadFile(f.Key)
	}
	if err == nil {
		next.pair, err = ParsePair(cert, keys)
	}
	if err != nil {
		return false, fmt.Errorf("load the certificate %s and its key %s: %w", f.Cert, f.Key, err)
	}
	if err = caErr; err == nil {
		next.authority, err = parseCAs(f.CA, cas)
	}
	if err != nil {
		return false, fmt.Errorf("load the site's CA: %w", err)
	}
	// A wrong file must not cut a running host off from the others.
	if old := c.current.Load(); old != nil {
		if err := next.accepts(next.pair, old.pair.Leaf); err != nil {
			return false, fmt.Errorf("load the certificate %s: %w", f.Cert, err)
		}
		if err := next.accepts(old.pair, old.pair.Leaf); err != nil {
			return false, fmt.Errorf("load %s: keep the old CA until every host has a new certificate: %w", f.CA, err)
		}
	}
	c.current.Store(next)
	return true, nil
}

// accepts returns an error unless l's CAs have issued pair, for the name and the role in the certificate like.
func (l *loaded) accepts(pair tls.Certificate, like *x509.Certificate) error {
	now, before := pair.Leaf.Subject, like.Subject
	if now.CommonName != before.CommonName {
		return fmt.Errorf("it names %.64q instead of %s", now.CommonName, before.CommonName)
	}
	state, err := presenting(pair.Certificate)
	if err != nil {
		return err
	}
	t := trust{authority: l.authority, admit: func(*x509.Certificate) error { return nil }}
	if len(before.OrganizationalUnit) == 1 {
		t.role = before.OrganizationalUnit[0]
	}
	state.ServerName = now.CommonName
	return errors.Join(t.client(state), t.server(state))
}

// presenting returns the state of a connection whose peer has presented a chain of certificates in DER.
func presenting(chain [][]byte) (state tls.ConnectionState, _ error) {
	for _, der := range chain {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return state, err
		}
		state.PeerCertificates = append(state.PeerCertificates, c)
	}
	return state, nil
}

// Verify returns the first certificate of a chain in DER, if a server with Config(role, admit) would accept the chain.
func (c *Credentials) Verify(
	chain [][]byte, role string, admit func(*x509.Certificate) error,
) (*x509.Certificate, error) {
	state, err := presenting(chain)
	if err == nil {
		err = trust{c.current.Load().authority, role, admit}.client(state)
	}
	if err != nil {
		return nil, err
	}
	return state.PeerCertificates[0], nil
}

// Pair returns the present certificate with its key. Load must have succeeded.
func (c *Credentials) Pair() tls.Certificate { return c.current.Load().pair }

// CAs returns the present content of the CA's file. Load must have succeeded.
func (c *Credentials) CAs() []byte { return c.current.Load().cas }

// Config is like Files.LoadAdmitting, but each handshake uses what Load has last read. role is as in Files.
func (c *Credentials) Config(role string, admit func(*x509.Certificate) error) *tls.Config {
	config := c.config(role, admit)
	config.GetClientCertificate = func(r *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		if pair := c.Pair(); r.SupportsCertificate(&pair) == nil {
			return &pair, nil
		}
		return &tls.Certificate{}, nil // as crypto/tls does, so that the alert names the cause
	}
	return config
}

// config returns a configuration whose client presents the certificate of this moment.
func (c *Credentials) config(role string, admit func(*x509.Certificate) error) *tls.Config {
	base := func(l *loaded) *tls.Config {
		return &tls.Config{
			MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{l.pair}, RootCAs: l.authority,
			ClientCAs:          l.authority,
			InsecureSkipVerify: true, // crypto/tls would check the dates; VerifyConnection checks everything else
		}
	}
	config := base(c.current.Load())
	config.VerifyConnection = func(s tls.ConnectionState) error {
		return trust{c.current.Load().authority, role, admit}.server(s)
	}
	config.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		l := c.current.Load()
		serving := base(l)
		serving.ClientAuth = tls.RequireAnyClientCert // also without dates
		serving.VerifyConnection = trust{l.authority, role, admit}.client
		return serving, nil
	}
	return config
}

// OwnPair returns the certificate and the key that a configuration of this package presents now.
func OwnPair(config *tls.Config) tls.Certificate {
	serving, _ := config.GetConfigForClient(nil) // never fails
	return serving.Certificates[0]
}
