package link

import (
	"crypto/x509"
	"encoding/pem"
	"os"
	"strings"
	"testing"

	"bumpless/migrate/link/linktest"
)

func serialOf(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	block, _ := pem.Decode(text)
	c, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	return Serial(c.SerialNumber)
}

// Corrupting or deleting the CRL must not make a revoked certificate valid again.
func TestBadCRLKeepsPreviousList(t *testing.T) {
	site := linktest.NewSite(t)
	cert, _, ca := site.Host("host-a")
	serial := serialOf(t, cert)
	list, err := OpenRevocations(site.Revocations(), ca)
	if err != nil || list.Has(serial) {
		t.Fatalf("without a list: %v, revoked: %v", err, list.Has(serial))
	}
	site.Revoke("host-a")
	if !list.Has(serial) {
		t.Error("the new list is not read")
	}
	other := linktest.NewSite(t)
	other.Revoke()
	foreign, err := os.ReadFile(other.Revocations())
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string][]byte{
		"empty":               {},
		"damaged":             []byte("-----BEGIN"),
		"another authority's": foreign,
		"endless":             make([]byte, maxRevocations+1),
	} {
		if err := os.WriteFile(site.Revocations(), text, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := list.Refresh(); err == nil || !strings.Contains(err.Error(), site.Revocations()) {
			t.Errorf("%s: Refresh() = %v; want an error that names the file", name, err)
		}
		if !list.Has(serial) {
			t.Errorf("%s: the certificate is not revoked any more", name)
		}
	}
	if err := os.Remove(site.Revocations()); err != nil {
		t.Fatal(err)
	}
	if err := list.Refresh(); err == nil || !list.Has(serial) {
		t.Errorf("without the file: %v, revoked: %v; want an error, and still revoked", err, list.Has(serial))
	}
	site.Revoke() // an empty list
	if err := list.Refresh(); err != nil || list.Has(serial) {
		t.Errorf("with a new empty list: %v, revoked: %v; want no error, and not revoked", err, list.Has(serial))
	}
}

func FuzzParseRevocations(f *testing.F) {
	site := linktest.NewSite(f)
	site.Host("host-a")
	site.Revoke("host-a")
	text, err := os.ReadFile(site.Revocations())
	if err != nil {
		f.Fatal(err)
	}
	f.Add(text)
	block, _ := pem.Decode(text)
	f.Add(block.Bytes)
	f.Fuzz(func(t *testing.T, b []byte) {
		if list, err := ParseRevocations(b); err == nil && list == nil {
			t.Error("neither a list nor an error")
		}
	})
}
