package replicated

import (
	"fmt"
	"slices"
)

// RevokeCertificate makes every daemon refuse a certificate of the site's authority for
// good, a person's or a host's, as when its key was stolen.
type RevokeCertificate struct {
	// Serial number, hexadecimal in small letters, without leading zeros.
	Serial string `json:"serial"`
	// Name in the certificate, for people; "" when it is not known.
	Name   string `json:"name,omitempty"`
	Reason string `json:"reason,omitempty"`
}

// Revocation is a revoked certificate.
type Revocation struct {
	Serial string `json:"serial"`
	Name   string `json:"name,omitempty"`
}

const (
	// MaxRevoked bounds State.Revoked. A site that needs more needs a new authority.
	MaxRevoked = 512
	// maxSerialDigits is 20 octets (RFC 5280, 4.1.2.2).
	maxSerialDigits = 40
)

// Revoked tells whether the certificate with that serial number is refused.
func (s State) Revoked(serial string) bool {
	return slices.ContainsFunc(s.Revocations, func(r Revocation) bool { return r.Serial == serial })
}

func (s *State) revokeCertificate(c RevokeCertificate, by Requester) *Refusal {
	if !goodSerial(c.Serial) {
		return refuse(Malformed, "%.60q is no serial number: want 1 to %d hexadecimal digits in small letters, without leading zeros", c.Serial, maxSerialDigits)
	}
	if s.Revoked(c.Serial) {
		return nil
	}
	if len(s.Revocations) >= MaxRevoked {
		return refuse(LimitExceeded, "%d certificates are revoked, which is the most: make a new authority for the site (`bumpless pki init`)", MaxRevoked)
	}
	s.Revocations = append(s.Revocations[:len(s.Revocations):len(s.Revocations)], Revocation{c.Serial, c.Name})
	what := fmt.Sprintf("certificate %s revoked", c.Serial)
	if c.Name != "" {
		what = fmt.Sprintf("certificate %s of %s revoked", c.Serial, c.Name)
	}
	if c.Reason != "" {
		what += " (" + c.Reason + ")"
	}
	s.note(by, Event{Kind: EventCertificateRevoked, Text: what})
	return nil
}

func goodSerial(s string) bool {
	if s == "" || len(s) > maxSerialDigits || s[0] == '0' {
		return false
	}
	for _, d := range []byte(s) {
		if (d < '0' || d > '9') && (d < 'a' || d > 'f') {
			return false
		}
	}
	return true
}
