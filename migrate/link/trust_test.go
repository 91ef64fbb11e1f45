package link

import (
	"crypto/tls"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"bumpless/migrate/link/linktest"
)

// shake performs a TLS handshake over loopback and returns the error of each side.
func shake(t *testing.T, client, server *tls.Config, name string) (atClient, atServer error) {
	t.Helper()
	near, far := loopback(t)
	served := make(chan error, 1)
	go func() {
		s := tls.Server(far, server)
		_, err := s.Write([]byte{1})
		served <- err
		far.Close()
	}()
	client = client.Clone()
	client.ServerName = name
	_, err := tls.Client(near, client).Read(make([]byte, 1))
	near.Close()
	return err, <-served
}

func member(t *testing.T, s *linktest.Site, name string) *tls.Config {
	t.Helper()
	cert, key, ca := s.Host(name)
	return load(t, Files{Cert: cert, Key: key, CA: ca})
}

func TestCertDatesAreIgnored(t *testing.T) {
	for what, clock := range map[string]time.Duration{
		"ten years after its end": 10 * 365 * 24 * time.Hour,
		"before its beginning":    -19 * 365 * 24 * time.Hour,
	} {
		site := linktest.NewSite(t)
		a, b := member(t, site, "host-a"), member(t, site, "host-b")
		for _, side := range []*tls.Config{a, serving(t, a)} {
			side.Time = func() time.Time { return time.Now().Add(clock) }
		}
		if c, s := shake(t, a, b, "host-b"); c != nil || s != nil {
			t.Errorf("a client %s: %v, %v; want a connection", what, c, s)
		}
		if c, s := shake(t, b, a, "host-a"); c != nil || s != nil {
			t.Errorf("a server %s: %v, %v; want a connection", what, c, s)
		}
	}
	site := linktest.NewSite(t)
	site.Valid = func(string) (from, until time.Time) {
		return time.Now().AddDate(-20, 0, 0), time.Now().AddDate(-10, 0, 0)
	}
	if c, s := shake(t, member(t, site, "host-a"), member(t, site, "host-b"), "host-b"); c != nil || s != nil {
		t.Errorf("certificates that ended ten years ago: %v, %v; want a connection", c, s)
	}
}

func serving(t *testing.T, c *tls.Config) *tls.Config {
	t.Helper()
	s, err := c.GetConfigForClient(nil)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestOnlySiteCertsAreAccepted(t *testing.T) {
	ours, others := linktest.NewSite(t), linktest.NewSite(t)
	a, b, stranger := member(t, ours, "host-a"), member(t, ours, "host-b"), member(t, others, "host-a")
	if c, _ := shake(t, a, b, "host-c"); c == nil || !strings.Contains(c.Error(), "host-c") {
		t.Errorf("a server with another name: %v; want an error that names host-c", c)
	}
	if c, _ := shake(t, a, stranger, "host-a"); c == nil {
		t.Error("a server of another site was accepted")
	}
	if _, s := shake(t, trusting(stranger, b), b, "host-b"); s == nil {
		t.Error("a client of another site was accepted")
	}
	anonymous := a.Clone()
	anonymous.Certificates = nil
	if _, s := shake(t, anonymous, b, "host-b"); s == nil {
		t.Error("a client without a certificate was accepted")
	}
}

// trusting returns a client configuration that accepts any server and always presents the certificate from stranger,
// even if the server asks for one from another CA.
func trusting(stranger, ours *tls.Config) *tls.Config {
	c := stranger.Clone()
	c.RootCAs, c.VerifyConnection = ours.RootCAs, nil
	c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &c.Certificates[0], nil }
	return c
}

func TestRevokedCertIsRejected(t *testing.T) {
	site := linktest.NewSite(t)
	cert, key, ca := site.Host("host-a")
	pair, err := tls.LoadX509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	var stolen atomic.Bool
	bCert, bKey, _ := site.Host("host-b")
	b, err := Files{Cert: bCert, Key: bKey, CA: ca}.LoadRevoking(func(serial string) bool {
		return stolen.Load() && serial == Serial(pair.Leaf.SerialNumber)
	})
	if err != nil {
		t.Fatal(err)
	}
	a := load(t, Files{Cert: cert, Key: key, CA: ca})
	if c, s := shake(t, a, b, "host-b"); c != nil || s != nil {
		t.Fatalf("before: %v, %v; want a connection", c, s)
	}
	stolen.Store(true)
	if _, s := shake(t, a, b, "host-b"); s == nil || !strings.Contains(s.Error(), "revoked") {
		t.Errorf("as a client: %v; want an error that contains \"revoked\"", s)
	}
	if c, _ := shake(t, b, a, "host-a"); c == nil || !strings.Contains(c.Error(), "revoked") {
		t.Errorf("as a server: %v; want an error that contains \"revoked\"", c)
	}
}
