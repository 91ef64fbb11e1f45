package pki

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"os"
	"path/filepath"
	"slices"

	"bumpless/appliance/host/atomicfile"
	"bumpless/migrate/link"
)

// RevocationFile is the name of the RFC 5280 revocation list in the CA's directory. Relays and other programs use
// it. A site's daemons use the list in the cluster state instead.
const RevocationFile = "ca.crl"

// Revoke adds a certificate issued by this CA to DIR/ca.crl and returns the path of that file.
func (a *Authority) Revoke(certificate *x509.Certificate) (string, error) {
	path := filepath.Join(a.dir, RevocationFile)
	name := certificate.Subject.CommonName
	if err := certificate.CheckSignatureFrom(a.cert); err != nil || certificate.IsCA {
		return "", fmt.Errorf("revoke the certificate of %s: it was not issued by the CA in %s", name, a.dir)
	}
	now := a.Now()
	next := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: now, NextUpdate: a.cert.NotAfter}
	text, err := os.ReadFile(path)
	if err == nil {
		var last *x509.RevocationList
		if last, err = link.ParseRevocations(text); err == nil {
			next.RevokedCertificateEntries = last.RevokedCertificateEntries
			next.Number.Add(last.Number, next.Number)
		}
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("revoke the certificate of %s: read %s: %w", name, path, err)
	}
	if !slices.ContainsFunc(next.RevokedCertificateEntries, func(e x509.RevocationListEntry) bool {
		return e.SerialNumber.Cmp(certificate.SerialNumber) == 0
	}) {
		next.RevokedCertificateEntries = append(next.RevokedCertificateEntries, x509.RevocationListEntry{
			SerialNumber:   certificate.SerialNumber,
			RevocationTime: now,
		})
	}
	der, err := x509.CreateRevocationList(rand.Reader, next, a.cert, a.key)
	if err == nil {
		err = atomicfile.Write(path, pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der}), 0o644)
	}
	if err != nil {
		return "", fmt.Errorf("revoke the certificate of %s: %w", name, err)
	}
	return path, nil
}
