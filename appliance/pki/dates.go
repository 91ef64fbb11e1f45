package pki

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"time"

	"bumpless/migrate/link"
)

// warnBefore is how long before its end a certificate is warned of: more than the time
// between two visits to a substation.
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
		return NotYetValid, fmt.Sprintf("this host's clock is before %s, the first day of the certificate %s: set the clock right; guests run on", c.NotBefore.UTC().Format(day), file)
	case now.After(c.NotAfter):
		return Expired, fmt.Sprintf("the certificate %s ended on %s, by this host's clock: make a new one (`bumpless pki`), or set the clock right; guests run on", file, c.NotAfter.UTC().Format(day))
	case now.Add(warnBefore).After(c.NotAfter):
		return ExpiresSoon, fmt.Sprintf("the certificate %s ends on %s: make a new one (`bumpless pki`)", file, c.NotAfter.UTC().Format(day))
	}
	return Valid, ""
}

// SerialOf reads the serial number of a certificate's file, as link.Serial writes it.
func SerialOf(file string) (string, error) {
	c, err := Load(file)
	if err != nil {
		return "", err
	}
	return link.Serial(c.SerialNumber), nil
}

// NameOf reads who a certificate's file is of.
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
		return nil, fmt.Errorf("read the certificate: %s holds none", file)
	}
	c, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("read the certificate %s: %w", file, err)
	}
	return c, nil
}
