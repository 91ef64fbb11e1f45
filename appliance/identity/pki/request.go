package pki

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"

	"bumpless/appliance/config"
)

// maxRequest is the maximum size of a certificate signing request in bytes.
const maxRequest = 16 << 10

// Request returns a certificate signing request (PKCS #10, PEM) for a host. It creates the host's key in dir unless
// the key exists. The key never leaves the host.
func Request(dir, name string, addresses ...net.IP) (string, error) {
	if err := config.HostName(name); err != nil {
		return "", fmt.Errorf("request a host's certificate: %w", err)
	}
	key, err := ensureKey(filepath.Join(dir, name+".key"))
	if err != nil {
		return "", fmt.Errorf("request the certificate of %s: %w", name, err)
	}
	template := &x509.CertificateRequest{
		Subject:     pkix.Name{CommonName: name},
		DNSNames:    []string{name},
		IPAddresses: addresses,
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, template, key)
	if err != nil {
		return "", fmt.Errorf("request the certificate of %s: %w", name, err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der})), nil
}

// RequestRenewal adds a new key to a host's key file, and returns a signing request for it. The present key stays in
// the file until Install replaces the certificate.
func RequestRenewal(dir, name string) ([]byte, error) {
	base := filepath.Join(dir, name)
	cert, err1 := Load(base + ".crt")
	keys, err2 := readKeys(base + ".key")
	next, err3 := newKey()
	if err := errors.Join(err1, err2, err3); err != nil {
		return nil, err
	}
	present := keyOf(cert, keys)
	if present == nil {
		return nil, fmt.Errorf("%s.key does not belong to the certificate", base)
	}
	if err := writeKeys(base+".key", present, next); err != nil {
		return nil, err
	}
	return requestFor(next)
}

// NewRequest returns a new key and a signing request for it, both in PEM.
func NewRequest() (key, request []byte, err error) {
	k, err := newKey()
	if err == nil {
		key, err = encodeKey(k)
	}
	if err == nil {
		request, err = requestFor(k)
	}
	return key, request, err
}

// requestFor returns a signing request without a name. An online CA takes only the key from a request.
func requestFor(key *ecdsa.PrivateKey) ([]byte, error) {
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
	return encode("CERTIFICATE REQUEST", der), err
}

// parseRequest parses a signing request, and checks that its sender has the key.
func parseRequest(request []byte) (*x509.CertificateRequest, *ecdsa.PublicKey, error) {
	if len(request) > maxRequest {
		return nil, nil, fmt.Errorf("sign a request: it has %d bytes, at most %d are allowed", len(request), maxRequest)
	}
	block, _ := pem.Decode(request)
	if block == nil || block.Type != "CERTIFICATE REQUEST" {
		return nil, nil, errors.New("sign a request: the text must begin with -----BEGIN CERTIFICATE REQUEST-----")
	}
	r, err := x509.ParseCertificateRequest(block.Bytes)
	if err != nil {
		return nil, nil, fmt.Errorf("sign a request: %w", err)
	}
	key, ok := r.PublicKey.(*ecdsa.PublicKey)
	if !ok {
		return nil, nil, fmt.Errorf("sign the request of %.64q: its key is not ECDSA", r.Subject.CommonName)
	}
	if err := r.CheckSignature(); err != nil {
		return nil, nil, fmt.Errorf("sign a request: %w", err)
	}
	return r, key, nil
}

// Sign issues a host certificate for a signing request and returns the certificate's path. It uses only the name,
// the IP addresses and the public key from the request.
func (a *Authority) Sign(request []byte) (string, error) {
	r, key, err := parseRequest(request)
	if err != nil {
		return "", err
	}
	name := r.Subject.CommonName
	if err := config.HostName(name); err != nil {
		return "", fmt.Errorf("sign a request: invalid host name: %w", err)
	}
	if err := a.checkOnlyHost(r); err != nil {
		return "", fmt.Errorf("sign the request of %s: %w", name, err)
	}
	der, err := a.certify(name, HostRole, []string{name}, r.IPAddresses, key)
	if err != nil {
		return "", fmt.Errorf("sign the request of %s: %w", name, err)
	}
	path := filepath.Join(a.dir, name+".crt")
	return path, create(path, "CERTIFICATE", der, 0o644)
}

// checkOnlyHost refuses a request that names another role than HOST, or whose key has a certificate with another role.
func (a *Authority) checkOnlyHost(r *x509.CertificateRequest) error {
	if roles := r.Subject.OrganizationalUnit; len(roles) > 0 && !slices.Equal(roles, []string{HostRole}) {
		return fmt.Errorf("it asks for the role %.40q, but `pki sign` issues only certificates of hosts", roles)
	}
	entries, err := os.ReadDir(a.dir)
	for _, e := range entries {
		if filepath.Ext(e.Name()) != ".crt" {
			continue
		}
		c, err := Load(filepath.Join(a.dir, e.Name()))
		if err == nil && RoleOf(c) != HostRole && bytes.Equal(c.RawSubjectPublicKeyInfo, r.RawSubjectPublicKeyInfo) {
			return fmt.Errorf("its key belongs to %s, which is not a host's certificate", e.Name())
		}
	}
	return err
}

// CheckCertificate returns an error unless text is a PEM certificate that matches the named key in dir. For the name
// "ca" there is no key in dir, and text must be a CA certificate.
func CheckCertificate(dir, name string, text []byte) error {
	block, _ := pem.Decode(text)
	if block == nil || block.Type != "CERTIFICATE" {
		return errors.New("the text must begin with -----BEGIN CERTIFICATE-----")
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return err
	}
	if name == "ca" {
		if !cert.IsCA {
			return errors.New("this is not a CA certificate")
		}
		return nil
	}
	key, err := ensureKey(filepath.Join(dir, name+".key"))
	if err != nil {
		return err
	}
	if !key.PublicKey.Equal(cert.PublicKey) || cert.Subject.CommonName != name {
		return fmt.Errorf("this certificate of %.64q does not belong to the request of %s", cert.Subject.CommonName,
			name)
	}
	return nil
}
