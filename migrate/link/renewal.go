package link

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// RetiredCA is the PEM type of a CA's certificate that verifies old signatures, but no connection.
const RetiredCA = "RETIRED CA"

// renewalPrefix begins the subject's serialNumber attribute in a renewed certificate: "renewal N of SERIAL".
const renewalPrefix = "renewal "

// Renewal returns the serial number of the certificate that c continues, and how often that certificate was renewed.
// For a certificate that is no renewal, it returns its own serial number and 0.
func Renewal(c *x509.Certificate) (first string, n uint64) {
	rest, renewed := strings.CutPrefix(c.Subject.SerialNumber, renewalPrefix)
	count, first, found := strings.Cut(rest, " of ")
	if n, err := strconv.ParseUint(count, 10, 63); renewed && found && err == nil {
		return first, n
	}
	return Serial(c.SerialNumber), 0
}

// SerialOf returns the serial number under which a certificate is recorded and revoked. All renewals of a certificate
// share it, so one revocation ends them all, also a renewal that no host has seen.
func SerialOf(c *x509.Certificate) string {
	first, _ := Renewal(c)
	return first
}

// Superseded returns an error if renewals, the highest known counts by serial number, has a later renewal of c.
func Superseded(c *x509.Certificate, renewals map[string]uint64) error {
	if first, n := Renewal(c); n < renewals[first] {
		return fmt.Errorf("the certificate of %s was renewed, and this is an older copy", c.Subject.CommonName)
	}
	return nil
}

// NextRenewal returns the subject's serialNumber attribute for the certificate that renews c.
func NextRenewal(c *x509.Certificate) string {
	first, n := Renewal(c)
	return fmt.Sprintf("%s%d of %s", renewalPrefix, n+1, first)
}

// ParsePair returns a certificate with its key. keys may hold several keys, as during a renewal.
func ParsePair(certificate, keys []byte) (pair tls.Certificate, err error) {
	err = errors.New("the key is not PEM")
	for block, rest := pem.Decode(keys); block != nil && err != nil; block, rest = pem.Decode(rest) {
		pair, err = tls.X509KeyPair(certificate, pem.EncodeToMemory(block))
	}
	return pair, err
}
