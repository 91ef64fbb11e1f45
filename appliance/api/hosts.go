package api

import (
	"errors"
	"slices"

	"bumpless/ha/replicated"
)

// Roles of the site's hosts. A host's role comes from the site's membership, not from its certificate.
const (
	ServerRole  = "SERVER"
	WitnessRole = "WITNESS"
)

// Sets of hosts that may send a request. A witness gets only what it needs to vote, lead, observe the station bus,
// countersign records, and handle the requests that stop no guest and change no data.
var (
	hosts   = []string{ServerRole, WitnessRole}
	servers = []string{ServerRole}
)

// HostCaller returns the caller of a request from a member of the site.
func HostCaller(name string, role replicated.Role) Caller {
	if role == replicated.Server {
		return Caller{Name: name, Role: ServerRole}
	}
	return Caller{Name: name, Role: WitnessRole}
}

// IsHost reports whether c is a host, as opposed to a user.
func (c Caller) IsHost() bool {
	return c.Role == ServerRole || c.Role == WitnessRole || c.Role == replicated.RoleHost
}

// Vouch returns the user whom host c names in a request. Nothing proves that the user has sent the request, so the
// result has c as its Via, whatever the request states.
func (c Caller) Vouch(user Caller) Caller {
	user.Via = c.Name
	return user
}

// The codes with which a daemon refuses its caller's certificate.
const (
	// InvalidCertificate means that the certificate is revoked, is outside its dates, or gives no access.
	InvalidCertificate = "invalid-certificate"
	// NotAMember means that the certificate names a host that the daemon's list of members lacks. Unlike a revocation,
	// that can be out of date.
	NotAMember = "not-a-member"
)

// RejectedCertificate returns the reason if err is a daemon's refusal of the caller's certificate, and otherwise "".
func RejectedCertificate(err error) string { return refusalText(err, InvalidCertificate, NotAMember) }

// RevokedHost returns the reason if err is a refusal of the calling host's revoked certificate, and otherwise "". A
// host's certificate is invalid for no other reason.
func RevokedHost(err error) string { return refusalText(err, InvalidCertificate) }

func refusalText(err error, codes ...string) string {
	if r := (*Refusal)(nil); errors.As(err, &r) && slices.Contains(codes, r.Code) {
		return r.Text
	}
	return ""
}

// ListRevocations returns the revocations that a host enforces.
var ListRevocations = endpoint[Nothing, replicated.Revocations](Route{
	Name: "certificate/revocations", Effect: EffectRead,
	Summary: "list the revoked certificates",
})
