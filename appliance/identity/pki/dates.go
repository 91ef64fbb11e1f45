package pki

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"time"

	"bumpless/migrate/link"
)

// warnBefore is how long before its expiry a certificate causes a warning. It exceeds the time between two visits
// to a substation.
const warnBefore = 180 * 24 * time.Hour

// Validity is the state of a certificate file at a given time.
type Validity int

// The states of a certificate file.
const (
	Valid Validity = iota
	ExpiresSoon
	Expired
	NotYetValid
	Unreadable
)

// CheckValidity returns the state of the certificate in file at the time now, and a message unless it is Valid.
func CheckValidity(now time.Time, file string) (Validity, string) {
	const day = "2006-01-02"
	c, err := Load(file)
	switch {
	case err != nil:
		return Unreadable, fmt.Sprintf("%v: a restart of the daemon would fail", err)
	case now.Before(c.NotBefore):
		return NotYetValid, fmt.Sprintf("this host's clock is before %s, the first day of the certificate %s. "+
			"Guests keep running. Correct the clock", c.NotBefore.UTC().Format(day), file)
	case now.After(c.NotAfter):
		return Expired, fmt.Sprintf("the certificate %s expired on %s, according to this host's clock. "+
			"Guests keep running. Renew it (`bumpless pki`), or correct the clock", file,
			c.NotAfter.UTC().Format(day))
	case now.Add(warnBefore).After(c.NotAfter):
		return ExpiresSoon, fmt.Sprintf("the certificate %s expires on %s: renew it (`bumpless pki`)", file,
			c.NotAfter.UTC().Format(day))
	}
	return Valid, ""
}

// SerialOf returns the serial number of the certificate in file, as link.SerialOf does.
func SerialOf(file string) (string, error) {
	c, err := Load(file)
	if err != nil {
		return "", err
	}
	return link.SerialOf(c), nil
}

// NameOf returns the subject's common name of the certificate in file.
func NameOf(file string) (string, error) {
	c, err := Load(file)
	if err != nil {
		return "", err
	}
	return c.Subject.CommonName, nil
}

// Load reads the certificate in a PEM file.
func Load(file string) (*x509.Certificate, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read the certificate: %w", err)
	}
	block, _ := pem.Decode(text)
	if block == nil || block.Type != "CERTIFICATE" {
		return nil, fmt.Errorf("read the certificate: %s contains no PEM certificate", file)
	}
	c, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("read the certificate %s: %w", file, err)
	}
	return c, nil
}
