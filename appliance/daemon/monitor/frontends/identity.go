package frontends

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/daemon/identity/trust"
	"bumpless/appliance/frontend"
	"bumpless/appliance/host/atomicfile"
)

const (
	// identityFile, in state_dir, holds the generated certificate and its key.
	identityFile = "management.pem"
	maxSmallFile = 64 << 10 // bytes
)

// generating keeps two front ends from generating different identities at the same time.
var generating sync.Mutex

// Identity returns the TLS server identity of a host's front ends. It is read from the files in management.tls. Without
// those files it is generated, and changes only with the host's management address.
func Identity(site config.Site, host config.Host) (frontend.Identity, error) {
	files := site.Management.TLS
	if files.CertFile == "" {
		return generatedIdentity(site, host)
	}
	pair, err := readPair(files.CertFile, files.KeyFile)
	if err == nil {
		err = checkPowerless(pair.Leaf, site, host)
	}
	if err != nil {
		return frontend.Identity{}, fmt.Errorf("cannot use the files in management.tls: %w", err)
	}
	return encodeIdentity(pair)
}

// checkPowerless returns an error if the owner of c's key could act as a host, a user or the site's authority.
func checkPowerless(c *x509.Certificate, site config.Site, host config.Host) error {
	own := trust.FilesOf(site, host.Name)
	for _, path := range []string{own.Cert, own.CA} {
		text, err := readSmallFile(path)
		if err != nil {
			return err
		}
		for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
			if block.Type != "CERTIFICATE" { // ca.crt also has retired CAs and their proofs
				continue
			}
			other, err := x509.ParseCertificate(block.Bytes)
			if err != nil {
				return fmt.Errorf("%s: %w", path, err)
			}
			client := len(c.ExtKeyUsage) == 0 || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageClientAuth)
			if bytes.Equal(c.RawSubjectPublicKeyInfo, other.RawSubjectPublicKeyInfo) ||
				client && c.CheckSignatureFrom(other) == nil {
				return errors.New("their key gives rights in the site; a front end needs a separate key")
			}
		}
	}
	return nil
}

func generatedIdentity(site config.Site, host config.Host) (frontend.Identity, error) {
	generating.Lock()
	defer generating.Unlock()
	path := filepath.Join(site.StateDir, identityFile)
	pair, err := readPair(path, path)
	if err == nil && pair.Leaf.VerifyHostname(host.Management.Address) == nil {
		return encodeIdentity(pair)
	}
	// A passing fault of the disk must not change the fingerprint. A damaged file is replaced.
	if _, unreadable := errors.AsType[*fs.PathError](err); unreadable && !errors.Is(err, fs.ErrNotExist) {
		return frontend.Identity{}, err
	}
	identity, err := newIdentity(site.Site, host)
	if err == nil {
		err = atomicfile.Write(path, []byte(identity.CertPEM+identity.KeyPEM), 0o600)
	}
	if err != nil {
		return frontend.Identity{}, fmt.Errorf("cannot create a certificate for the management address: %w", err)
	}
	return identity, nil
}

// newIdentity returns a self-signed identity for the management address.
func newIdentity(site string, host config.Host) (frontend.Identity, error) {
	address := net.ParseIP(host.Management.Address)
	if address == nil {
		return frontend.Identity{}, fmt.Errorf("host %s has no management address", host.Name)
	}
	return selfSigned(&x509.Certificate{
		Subject: pkix.Name{
			CommonName: host.Name, Organization: []string{site}, OrganizationalUnit: []string{"management"},
		},
		IPAddresses: []net.IP{address},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	})
}

// selfSigned returns a new key with a certificate for the names in template. Peers pin it, so it does not expire
// (RFC 5280, 4.1.2.5), and it does not depend on the host's clock.
func selfSigned(template *x509.Certificate) (frontend.Identity, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return frontend.Identity{}, err
	}
	template.NotBefore = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	template.NotAfter = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)
	template.KeyUsage = x509.KeyUsageDigitalSignature
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return frontend.Identity{}, err
	}
	return encodeIdentity(tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key})
}

// encodeIdentity encodes only the certificates and their key, so nothing else in their files reaches a front end.
func encodeIdentity(pair tls.Certificate) (i frontend.Identity, err error) {
	for _, der := range pair.Certificate {
		i.CertPEM += string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	}
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	i.KeyPEM = string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
	return i, err
}

func readPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, certErr := readSmallFile(certFile)
	key, keyErr := readSmallFile(keyFile)
	if err := errors.Join(certErr, keyErr); err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

func readSmallFile(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w (copy the file to this host)", err)
	}
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Size() > maxSmallFile {
		return nil, fmt.Errorf("%s is not a regular file of at most %d bytes", path, maxSmallFile)
	}
	return os.ReadFile(path)
}
