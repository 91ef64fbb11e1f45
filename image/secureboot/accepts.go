// Package secureboot checks, before an installation, whether the firmware would boot a kernel image. If the firmware
// rejects an image, the host hangs until it is power-cycled.
package secureboot

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"

	"github.com/foxboron/go-uefi/authenticode"
	"github.com/foxboron/go-uefi/efi/signature"
)

// ErrRefused means that the program is not signed by any certificate that the firmware trusts.
var ErrRefused = errors.New("the firmware would refuse to boot this kernel, " +
	"because no certificate in the Secure Boot database (db) has signed it")

// Accepts returns nil if a certificate in db, the firmware's signature database (UEFI 2.10, 32.4.1), has signed the
// program. Otherwise it returns ErrRefused. Any other error means that db cannot be parsed.
func Accepts(db, program []byte) error {
	lists, err := signature.ReadSignatureDatabase(bytes.NewReader(db))
	if err != nil {
		return fmt.Errorf("read the certificates of Secure Boot: %w", err)
	}
	p, err := authenticode.Parse(bytes.NewReader(program))
	if err != nil {
		return ErrRefused // not a PE file
	}
	for _, list := range lists {
		if list.SignatureType != signature.CERT_X509_GUID {
			continue
		}
		for _, entry := range list.Signatures {
			cert, err := x509.ParseCertificate(entry.Data)
			if err != nil {
				continue // another certificate may still match
			}
			if signedBy(p, cert) {
				return nil
			}
		}
	}
	return ErrRefused
}

func signedBy(p *authenticode.PECOFFBinary, cert *x509.Certificate) bool {
	signatures, err := p.Signatures()
	if err != nil {
		return false
	}
	for _, s := range signatures {
		a, err := authenticode.ParseAuthenticode(s.Certificate)
		if err == nil && bytes.Equal(a.Digest, p.Hash(crypto.SHA256)) &&
			(signsContent(a, cert) || signsAttributes(a, cert)) {
			return true
		}
	}
	return false
}

// signsContent reports whether cert has signed the content directly, without authenticated attributes (RFC 2315, 9.3).
// Releases are signed that way to avoid a time stamp. The library can create such signatures but cannot verify them.
func signsContent(a *authenticode.Authenticode, cert *x509.Certificate) bool {
	var content asn1.RawValue
	if _, err := asn1.Unmarshal(a.Pkcs.ContentInfo, &content); err != nil {
		return false
	}
	for _, s := range a.Pkcs.SignerInfo {
		if s.AuthenticatedAttributes == nil &&
			cert.CheckSignature(x509.SHA256WithRSA, content.Bytes, s.EncryptedDigest) == nil {
			return true
		}
	}
	return false
}

func signsAttributes(a *authenticode.Authenticode, cert *x509.Certificate) bool {
	for _, s := range a.Pkcs.SignerInfo {
		if s.AuthenticatedAttributes == nil {
			return false
		}
	}
	ok, err := a.Pkcs.Verify(cert)
	return ok && err == nil
}
