package replicated

import (
	"fmt"
	"slices"
)

// RevokeCertificate makes every daemon permanently reject a user or host certificate from the site's CA, for example
// after its key was stolen.
type RevokeCertificate struct {
	// Serial is the certificate's serial number in lowercase hexadecimal, without leading zeros.
	Serial string `json:"serial"`
	// Name is the name in the certificate, or "" if unknown. It is for display only.
	Name string `json:"name,omitempty"`
	// Host is the host that uses the certificate and so loses its lease, or "".
	Host   string `json:"host,omitempty"`
	Reason string `json:"reason,omitempty"`
}

// Revocation is a revoked certificate.
type Revocation struct {
	Serial string `json:"serial"`
	Name   string `json:"name,omitempty"`
}

const (
	// MaxRevoked is the maximum length of State.Revocations. A site that needs more must create a new CA.
	MaxRevoked = 512
	// maxSerialDigits is 20 octets (RFC 5280, 4.1.2.2).
	maxSerialDigits = 40
)

// Revoked reports whether the certificate with the given serial number has been revoked.
func (s State) Revoked(serial string) bool {
	return slices.ContainsFunc(s.Revocations, func(r Revocation) bool { return r.Serial == serial })
}

func (s *State) revokeCertificate(c RevokeCertificate, by Requester) *Refusal {
	if !validSerial(c.Serial) {
		return refuse(Malformed,
			"%.60q is not a valid serial number: want 1 to %d lowercase hexadecimal digits without leading zeros",
			c.Serial, maxSerialDigits)
	}
	if s.Revoked(c.Serial) {
		return nil
	}
	if len(s.Revocations) >= MaxRevoked {
		return refuse(LimitExceeded,
			"the limit of %d revoked certificates is reached: create a new CA for the site with `bumpless pki init`",
			MaxRevoked)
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

func validSerial(s string) bool {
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
