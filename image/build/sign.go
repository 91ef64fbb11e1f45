package build

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/foxboron/go-uefi/authenticode"
	"github.com/foxboron/go-uefi/pkcs7"
)

// Signer signs programs for UEFI Secure Boot.
type Signer struct {
	key  *rsa.PrivateKey
	cert *x509.Certificate
}

// secureBootYears is the validity of a generated certificate. Firmware ignores the dates, but signing tools check
// them.
const secureBootYears = 40

// OpenSigner reads sign.key and sign.crt in dir.
func OpenSigner(dir string) (*Signer, error) {
	keyFile, certFile := filepath.Join(dir, "sign.key"), filepath.Join(dir, "sign.crt")
	keyPEM, err := os.ReadFile(keyFile)
	if err != nil {
		return nil, fmt.Errorf("open the signing key: %w", err)
	}
	certPEM, err := os.ReadFile(certFile)
	if err != nil {
		return nil, fmt.Errorf("open the signing key: %w", err)
	}
	keyBlock, _ := pem.Decode(keyPEM)
	certBlock, _ := pem.Decode(certPEM)
	if keyBlock == nil || certBlock == nil {
		return nil, fmt.Errorf("open the signing key: %s or %s is not PEM", keyFile, certFile)
	}
	key, err := x509.ParsePKCS8PrivateKey(keyBlock.Bytes)
	if err != nil {
		return nil, fmt.Errorf("open the signing key: %s: %w", keyFile, err)
	}
	cert, err := x509.ParseCertificate(certBlock.Bytes)
	if err != nil {
		return nil, fmt.Errorf("open the signing key: %s: %w", certFile, err)
	}
	private, ok := key.(*rsa.PrivateKey)
	if !ok || !private.PublicKey.Equal(cert.PublicKey) {
		return nil, fmt.Errorf("open the signing key: %s is not an RSA key, or does not match %s", keyFile, certFile)
	}
	return &Signer{private, cert}, nil
}

// The common names of generated certificates. A release refuses the keys of DevelopmentOwner.
const (
	DevelopmentOwner = "Bumpless development"
	ReleaseOwner     = "Bumpless release"
)

// Owner returns the common name in the signer's certificate.
func (s *Signer) Owner() string { return s.cert.Subject.CommonName }

// OpenKeys sets the keys of o from the files in dir.
func (o *ApplianceOptions) OpenKeys(dir string) (err error) {
	if _, err := os.Stat(dir); err != nil {
		// New keys would make a release that no installed host accepts.
		return fmt.Errorf("open the key folder: %w; correct KEYS, or pass NEW_KEYS=1 to generate keys there", err)
	}
	if o.Signer, err = OpenSigner(dir); err != nil {
		return err
	}
	if o.Enrollment, err = o.Signer.Enrollment(dir); err != nil {
		return err
	}
	if o.UpdateKey, err = UpdateKey(dir); err != nil {
		return err
	}
	o.Trusted, err = TrustedKeys(dir, o.UpdateKey)
	return err
}

// GenerateKeys creates the folder dir, and in it each signing key that is missing. A new certificate names owner.
func GenerateKeys(dir, owner string) error {
	missing := func(name string) bool {
		_, err := os.Stat(filepath.Join(dir, name))
		return errors.Is(err, os.ErrNotExist)
	}
	err := os.MkdirAll(dir, 0o700)
	if err == nil && missing("sign.key") {
		err = makeSigner(filepath.Join(dir, "sign.key"), filepath.Join(dir, "sign.crt"), owner)
	}
	if err == nil && missing("update.key") {
		seed := make([]byte, ed25519.SeedSize)
		rand.Read(seed) // documented never to fail
		err = os.WriteFile(filepath.Join(dir, "update.key"), []byte(base64.StdEncoding.EncodeToString(seed)+"\n"), 0o600)
	}
	if err != nil {
		return fmt.Errorf("generate the signing keys: %w", err)
	}
	return nil
}

func makeSigner(keyFile, certFile, owner string) error {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return err
	}
	now := time.Now()
	template := &x509.Certificate{
		SerialNumber: big.NewInt(now.UnixNano()),
		Subject:      pkix.Name{CommonName: owner},
		NotBefore:    now.Add(-time.Hour),
		NotAfter:     now.AddDate(secureBootYears, 0, 0),
		KeyUsage:     x509.KeyUsageDigitalSignature,
	}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		return err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	return errors.Join(
		os.WriteFile(certFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), 0o644),
		os.WriteFile(keyFile, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), 0o600))
}

// Sign returns the program with an Authenticode signature. The signature has no time stamp, so it is reproducible.
func (s *Signer) Sign(program []byte) ([]byte, error) {
	p, err := authenticode.Parse(bytes.NewReader(program))
	if err != nil {
		return nil, err
	}
	if _, err := p.Sign(s.key, s.cert, pkcs7.NoAttr()); err != nil {
		return nil, err
	}
	return p.Bytes(), nil
}

// UpdateKey returns the key that signs update bundles, from update.key in dir.
func UpdateKey(dir string) (ed25519.PrivateKey, error) {
	path := filepath.Join(dir, "update.key")
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("open the key for updates: %w", err)
	}
	seed, err := base64.StdEncoding.DecodeString(strings.TrimSpace(string(b)))
	if err != nil || len(seed) != ed25519.SeedSize {
		return nil, fmt.Errorf("open the key for updates: %s holds no key", path)
	}
	return ed25519.NewKeyFromSeed(seed), nil
}
