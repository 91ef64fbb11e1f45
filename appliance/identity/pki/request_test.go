package pki

import (
	"crypto/x509"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSignIssuesCertificateForRequest(t *testing.T) {
	site, host := t.TempDir()+"/site", t.TempDir()
	a, err := Init(site, "north")
	if err != nil {
		t.Fatal(err)
	}
	request, err := Request(host, "host-a", net.IPv4(10, 1, 0, 1))
	if err != nil {
		t.Fatal(err)
	}
	if again, err := Request(host, "host-a"); err != nil || again == "" {
		t.Errorf("Request() again = %v; want the same key used", err)
	}
	file, err := a.Sign([]byte(request))
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if err := CheckCertificate(host, "host-a", text); err != nil {
		t.Error(err)
	}
	block, _ := pem.Decode(text)
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil || cert.Subject.OrganizationalUnit[0] != HostRole ||
		!cert.IPAddresses[0].Equal(net.IPv4(10, 1, 0, 1)) || cert.IsCA {
		t.Errorf("the certificate is %+v, %v; want one of a host", cert.Subject, err)
	}
	if _, err := os.Stat(filepath.Join(site, "host-a.key")); err == nil {
		t.Error("the host's key was written to the CA's directory")
	}
}

func TestSignRejectsInvalidRequests(t *testing.T) {
	a, err := Init(t.TempDir()+"/site", "north")
	if err != nil {
		t.Fatal(err)
	}
	request, err := Request(t.TempDir(), "host-a")
	if err != nil {
		t.Fatal(err)
	}
	block, _ := pem.Decode([]byte(request))
	block.Bytes[len(block.Bytes)-1] ^= 1
	for text, want := range map[string]string{
		"":                                "BEGIN CERTIFICATE REQUEST",
		string(pem.EncodeToMemory(block)): "sign a request: ",
		strings.Repeat("x", maxRequest+1): "at most",
	} {
		if _, err := a.Sign([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Sign(%.40q) = %v; want %q", text, err, want)
		}
	}
}

func TestCertificateForOtherKeyIsRejected(t *testing.T) {
	a, err := Init(t.TempDir()+"/site", "north")
	if err != nil {
		t.Fatal(err)
	}
	if err := a.Host("host-a"); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(a.dir, "host-a.crt"))
	if err != nil {
		t.Fatal(err)
	}
	if err := CheckCertificate(t.TempDir(), "host-a", text); err == nil ||
		!strings.Contains(err.Error(), "does not belong") {
		t.Errorf("CheckCertificate() = %v; want it refused", err)
	}
	if err := CheckCertificate(a.dir, "ca", text); err == nil ||
		!strings.Contains(err.Error(), "not a CA certificate") {
		t.Errorf("CheckCertificate(ca) = %v; want it refused", err)
	}
}
