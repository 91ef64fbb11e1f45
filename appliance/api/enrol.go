package api

import "bumpless/appliance/config"

// Endpoints for the tokens with which machines join the site. A server's token equals root, because a server does.
var (
	CreateToken = endpoint[TokenRequest, NewToken](Route{
		Name: "token/create", Effect: EffectHostFiles,
		Summary: "create a token with which one machine can join the site",
	})
	ListTokens = endpoint[Nothing, []Token](Route{
		Name: "token/list", Effect: EffectRead,
		Summary: "list the join tokens, without their secrets",
	})
	CancelToken = endpoint[CancelTokenRequest, Accepted](Route{
		Name: "token/cancel", Effect: EffectAdminister,
		Summary: "cancel a join token",
	})
)

// Endpoints for a machine that has a join token. Package enrolment describes the protocol.
var (
	GetOffer = endpoint[Signed, Signed](Route{
		Name: "enrol/offer", Effect: EffectLogIn,
		Summary: "describe the site to a machine that has a join token",
	})
	GetRelease = endpoint[Signed, ReleasePart](Route{
		Name: "enrol/release", Effect: EffectLogIn, Frequent: true, LargeResponse: true,
		Summary: "return a part of this appliance's update bundle to a machine that has a join token",
	})
	Join = endpoint[Signed, Signed](Route{
		Name: "enrol/join", Effect: EffectLogIn,
		Summary: "use a join token: make a machine a host of the site, and return its certificate",
	})
)

// EnrolmentRoutes lists the requests that the enrolment front end passes on for callers without a certificate.
var EnrolmentRoutes = []*Route{GetOffer.Route, GetRelease.Route, Join.Route, GetLoginKey.Route, LogInLaptop.Route}

// TokenRequest asks for a join token.
type TokenRequest struct {
	// Witness makes the token valid for a witness instead of a server.
	Witness bool `json:"witness,omitempty"`
	// Host is the host whose machine is replaced, or "". That machine is retired at once.
	Host string `json:"host,omitempty"`
	// DiscardDisks is as in MemberRequest.
	DiscardDisks bool `json:"discard_disks,omitempty"`
	// ValidS is the token's lifetime in seconds, at most 7 days. 0 selects 24 hours.
	ValidS int  `json:"valid_s,omitempty"`
	DryRun bool `json:"dry_run,omitempty"`
}

// Token describes a join token without its secret.
type Token struct {
	ID string `json:"id"`
	// Role is server or witness.
	Role string `json:"role"`
	// Replaces is the host whose name and settings the machine takes, or "".
	Replaces    string `json:"replaces,omitempty"`
	By          Caller `json:"by"`
	ExpiresAtMs int64  `json:"expires_at_ms"`
	Expired     bool   `json:"expired,omitempty"`
	// UsedBy is the host that has joined with the token, or "".
	UsedBy string `json:"used_by,omitempty"`
}

// NewToken is a token with its secret.
type NewToken struct {
	Token
	// Text is the argument of `bumpless site join`, or "" after a dry run. It must not be logged.
	Text string `json:"text"`
}

// JoinCommand returns the command that uses the token.
func (t NewToken) JoinCommand() string {
	if t.Role == config.Witness {
		return "site join " + t.Text + " --witness"
	}
	return "site join " + t.Text
}

// CancelTokenRequest names a token by Token.ID.
type CancelTokenRequest struct {
	ID     string `json:"id"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// Signed is a message between a joining machine and a daemon. The front end between them is not trusted.
type Signed struct {
	Message []byte `json:"message"`
	// Signer is the token's public key in a request. In a response it has the server's certificate and the
	// certificates of the site's CAs, in PEM.
	Signer    []byte `json:"signer"`
	Signature []byte `json:"signature"`
}

// RateLimited is the code with which the enrolment front end refuses an address that has sent too many requests.
const RateLimited = "rate-limited"
