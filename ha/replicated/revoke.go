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
	// RetiredAtMs is as in Revocation.
	RetiredAtMs int64 `json:"retired_at_ms,omitempty"`
}

// RegisterCertificate adds a certificate to Host.Certificates. Only the leader proposes it, for a certificate that it
// has verified itself, so that a host can neither hide its own certificate nor name another.
type RegisterCertificate struct {
	Host   string `json:"host"`
	Serial string `json:"serial"`
}

// Revocation is a revoked certificate.
type Revocation struct {
	Serial string `json:"serial"`
	Name   string `json:"name,omitempty"`
	// RetiredAtMs is when the certificate went out of use, such as by the removal of its host, as Unix time in
	// milliseconds. It is 0 if the key may have been stolen at any time.
	RetiredAtMs int64 `json:"retired_at_ms,omitempty"`
}

// Revocations is a list of revoked certificates. It is never modified in place.
type Revocations []Revocation

// Find returns the revocation of the certificate with the given serial number.
func (l Revocations) Find(serial string) (Revocation, bool) {
	if i := slices.IndexFunc(l, func(r Revocation) bool { return r.Serial == serial }); i >= 0 {
		return l[i], true
	}
	return Revocation{}, false
}

// Covers reports whether adding r would leave the list unchanged.
func (l Revocations) Covers(r Revocation) bool {
	known, found := l.Find(r.Serial)
	return found && (known.RetiredAtMs == 0 || r.RetiredAtMs != 0)
}

// With returns the list with r added. A full revocation replaces the retirement of the same certificate.
func (l Revocations) With(r Revocation) Revocations {
	if l.Covers(r) {
		return l
	}
	return append(slices.DeleteFunc(slices.Clone(l), func(old Revocation) bool { return old.Serial == r.Serial }), r)
}

// Voids reports whether a signature is worthless that the certificate made at the Unix time atMs. The records and
// backups of a host stay valid when the host is removed or replaced.
func (l Revocations) Voids(serial string, atMs int64) bool {
	r, found := l.Find(serial)
	return found && (r.RetiredAtMs == 0 || atMs > r.RetiredAtMs)
}

const (
	// MaxCertificates is the maximum length of Host.Certificates. The oldest certificate is dropped first.
	MaxCertificates = 8
	// MaxRevoked is the maximum length of State.Revocations. A site that needs more must create a new CA.
	MaxRevoked = 512
	// maxSerialDigits is 20 octets (RFC 5280, 4.1.2.2).
	maxSerialDigits = 40
)

// Revoked reports whether the certificate with the given serial number has been revoked.
func (s State) Revoked(serial string) bool {
	_, found := s.Revocations.Find(serial)
	return found
}

func (s *State) registerCertificate(c RegisterCertificate, _ Requester) *Refusal {
	h := s.Hosts[c.Host]
	switch {
	case !validSerial(c.Serial):
		return refuse(Malformed, "%.60q is not a valid serial number", c.Serial)
	case !s.IsMember(c.Host):
		return UnknownHost(c.Host)
	case slices.Contains(h.Certificates, c.Serial):
		return nil
	}
	h.Certificates = append(slices.Clone(h.Certificates[max(0, len(h.Certificates)+1-MaxCertificates):]), c.Serial)
	s.Hosts[c.Host] = h
	return nil
}

// retireCertificates revokes the certificates of a host that is being removed or replaced.
func (s *State) retireCertificates(h *Host, by Requester) *Refusal {
	for _, serial := range h.Certificates {
		c := RevokeCertificate{Serial: serial, Name: h.Name, RetiredAtMs: max(by.AtMs, 1)}
		if refused := s.revokeCertificate(c, by); refused != nil {
			return refused
		}
	}
	h.Certificates = nil
	return nil
}

func (s *State) revokeCertificate(c RevokeCertificate, by Requester) *Refusal {
	if !validSerial(c.Serial) {
		return refuse(Malformed,
			"%.60q is not a valid serial number: want 1 to %d lowercase hexadecimal digits without leading zeros",
			c.Serial, maxSerialDigits)
	}
	r := Revocation{c.Serial, c.Name, c.RetiredAtMs}
	if s.Revocations.Covers(r) {
		return nil
	}
	if !s.Revoked(c.Serial) && len(s.Revocations) >= MaxRevoked {
		return refuse(LimitExceeded,
			"the limit of %d revoked certificates is reached: create a new CA for the site with `bumpless pki init`",
			MaxRevoked)
	}
	s.Revocations = s.Revocations.With(r)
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
