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

// secureBootYears is the validity of a development certificate. Firmware ignores the dates, but signing tools check
// them.
const secureBootYears = 40

// OpenSigner reads sign.key and sign.crt in dir. If there is no key, it generates a development key. Keys for real
// releases must be supplied.
func OpenSigner(dir string) (*Signer, error) {
	keyFile, certFile := filepath.Join(dir, "sign.key"), filepath.Join(dir, "sign.crt")
	if _, err := os.Stat(keyFile); errors.Is(err, os.ErrNotExist) {
		if err := makeSigner(dir, keyFile, certFile); err != nil {
			return nil, fmt.Errorf("make the development key: %w", err)
		}
	}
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

func makeSigner(dir, keyFile, certFile string) error {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return err
	}
	now := time.Now()
	template := &x509.Certificate{
		SerialNumber: big.NewInt(now.UnixNano()),
		Subject:      pkix.Name{CommonName: "Bumpless development"},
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
	return errors.Join(os.MkdirAll(dir, 0o700),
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

// UpdateKey returns the key that signs update bundles, from update.key in dir. If there is none, it generates a
// development key.
func UpdateKey(dir string) (ed25519.PrivateKey, error) {
	path := filepath.Join(dir, "update.key")
	b, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		_, key, err := ed25519.GenerateKey(rand.Reader)
		if err != nil {
			return nil, fmt.Errorf("make the development key for updates: %w", err)
		}
		text := base64.StdEncoding.EncodeToString(key.Seed()) + "\n"
		return key, errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(path, []byte(text), 0o600))
	}
	if err != nil {
		return nil, fmt.Errorf("open the key for updates: %w", err)
	}
	seed, err := base64.StdEncoding.DecodeString(strings.TrimSpace(string(b)))
	if err != nil || len(seed) != ed25519.SeedSize {
		return nil, fmt.Errorf("open the key for updates: %s holds no key", path)
	}
	return ed25519.NewKeyFromSeed(seed), nil
}
