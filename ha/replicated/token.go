package replicated

import (
	"bumpless/ha/plan"
	"fmt"
	"slices"
	"strings"
)

// Bounds of join tokens.
const (
	MaxTokens           = 16
	maxCertificateBytes = 8192
	hashDigits          = 64 // SHA-256
	tokenIDDigits       = 8
)

// Token lets one machine join the site. The state has only a hash, which does not reveal the token's secret.
type Token struct {
	Hash string `json:"hash"`
	Role Role   `json:"role"`
	// Replaces is the host whose name the machine takes, or "" if the machine becomes a new host.
	Replaces string `json:"replaces,omitempty"`
	// ExpiresAtMs is a time on the wall clock of the server that has created the token. Only that server accepts it.
	ExpiresAtMs int64 `json:"expires_at_ms"`
	// Seal is the CA's signature of the fields above, or "" if the server lacked the CA's key. The daemon issues no
	// certificate without it, because a witness that is the leader can commit any token.
	Seal string    `json:"seal,omitempty"`
	By   Requester `json:"by"`
	// Account identifies the account of By with its password, or is "" if By has no account. The daemon refuses the
	// token after a change of that account.
	Account string `json:"account,omitempty"`
	// UsedBy is the host that has joined with the token, and Certificate is the certificate that it got. The daemon
	// sends the certificate again if that machine repeats its request.
	UsedBy      string `json:"used_by,omitempty"`
	Certificate string `json:"certificate,omitempty"`
}

// ID returns the name by which users refer to the token.
func (t Token) ID() string { return t.Hash[:min(len(t.Hash), tokenIDDigits)] }

// maxSetBackMs is how far a clock may be set back before the tokens that it has dated end.
const maxSetBackMs = 3600_000

// Expired reports whether the token has ended at that Unix time in milliseconds. That includes a time before its
// creation. Otherwise a server that boots with a date in the past would accept all its expired tokens again.
func (t Token) Expired(atMs int64) bool {
	return atMs >= t.ExpiresAtMs || atMs < t.By.AtMs-maxSetBackMs
}

// AddToken adds a Token. A host must be vacant before it gets a token for its replacement; see ReplaceHost.
type AddToken struct {
	Hash        string `json:"hash"`
	Role        Role   `json:"role"`
	Replaces    string `json:"replaces,omitempty"`
	ExpiresAtMs int64  `json:"expires_at_ms"`
	Seal        string `json:"seal,omitempty"`
	Account     string `json:"account,omitempty"`
}

// CancelToken removes the token with that Token.ID.
type CancelToken struct {
	ID string `json:"id"`
}

// UseToken makes a machine a member, and uses its token up. If any part is refused, nothing changes.
type UseToken struct {
	Hash string `json:"hash"`
	AddHost
	// Config adds the host to the configuration. It is nil for a replacement.
	Config *SetConfig `json:"config,omitempty"`
	// Certificate is the machine's certificate, and Serial is its serial number.
	Certificate string `json:"certificate"`
	Serial      string `json:"serial"`
}

// Token returns the token with that hash.
func (s State) Token(hash string) (Token, bool) {
	if i := slices.IndexFunc(s.Tokens, func(t Token) bool { return t.Hash == hash }); i >= 0 {
		return s.Tokens[i], true
	}
	return Token{}, false
}

// CheckToken returns a refusal unless a machine that has not used t yet may use it at that Unix time in milliseconds.
func (s State) CheckToken(t Token, atMs int64) *Refusal {
	switch {
	case t.UsedBy != "":
		return TokenUsed(t.UsedBy)
	case t.Expired(atMs):
		return refuse(Stale, "the token has expired, or the server's clock has changed: "+
			"run `bumpless host token` on a server for a new token")
	case t.Replaces != "":
		return s.checkVacant(t.Replaces, t.Role)
	}
	return nil
}

// TokenUsed returns the refusal of a token that another machine has used to join as the named host.
func TokenUsed(host string) *Refusal {
	return refuse(NotAllowed, "another machine has used this token to join as host %[1]s: run `bumpless host token` "+
		"on a server for a new token; if you do not know that machine, run `bumpless host remove %[1]s`", host)
}

// checkVacant returns a refusal unless the host is a member with that role, and no machine has its name.
func (s State) checkVacant(host string, role Role) *Refusal {
	h, refused := s.emptyHost(host)
	if refused == nil && (h.Service == plan.Removed || h.Role != role || len(h.Certificates) > 0) {
		return refuse(Stale, "host %[1]s is no longer waiting for a new machine: "+
			"to replace it, run `bumpless host token --replace %[1]s`", host)
	}
	return refused
}

func (s *State) addToken(c AddToken, by Requester) *Refusal {
	if len(c.Hash) != hashDigits || strings.Trim(c.Hash, "0123456789abcdef") != "" || c.Role != Server && c.Role != Witness {
		return refuse(Malformed, "a token needs a hash of %d hexadecimal digits, and the role of a host", hashDigits)
	}
	if _, known := s.Token(c.Hash); known {
		return nil
	}
	t := Token{Hash: c.Hash, Role: c.Role, Replaces: c.Replaces, ExpiresAtMs: c.ExpiresAtMs, Seal: c.Seal, By: by}
	t.Account = c.Account
	what := fmt.Sprintf("join token %s created for a %s", t.ID(), t.Role)
	if t.Replaces != "" {
		if refused := s.checkVacant(t.Replaces, t.Role); refused != nil {
			return refused
		}
		what += " that replaces host " + t.Replaces
	}
	tokens := slices.Clone(s.Tokens)
	if len(tokens) >= MaxTokens {
		spent := slices.IndexFunc(tokens, func(t Token) bool { return t.UsedBy != "" || t.Expired(by.AtMs) })
		if spent < 0 {
			return refuse(LimitExceeded, "the site has %d unused tokens: run `bumpless host token cancel ID` first",
				MaxTokens)
		}
		tokens = slices.Delete(tokens, spent, spent+1)
	}
	s.Tokens = append(tokens, t)
	s.note(by, Event{Kind: EventTokenChanged, Text: what})
	return nil
}

func (s *State) cancelToken(c CancelToken, by Requester) *Refusal {
	rest := slices.DeleteFunc(slices.Clone(s.Tokens), func(t Token) bool { return t.ID() == c.ID })
	if len(rest) == len(s.Tokens) {
		return refuse(NotFound, "no token has this ID: `bumpless host token list` shows the IDs")
	}
	s.Tokens = rest
	s.note(by, Event{Kind: EventTokenChanged, Text: "join token " + c.ID + " cancelled"})
	return nil
}

// NameTaken returns the refusal of a new machine that asks for the name of a member.
func NameTaken(host string) *Refusal {
	return refuse(AlreadyExists, "the site already has a host %[1]s: choose another name with --name, "+
		"or get a token from `bumpless host token --replace %[1]s`", host)
}

func (s *State) useToken(c UseToken, by Requester) *Refusal {
	t, known := s.Token(c.Hash)
	if !known {
		return refuse(NotFound, "the token was cancelled")
	}
	if refused := s.CheckToken(t, by.AtMs); refused != nil {
		return refused
	}
	switch {
	case len(c.Certificate) > maxCertificateBytes:
		return refuse(Malformed, "the certificate has more than %d bytes", maxCertificateBytes)
	case c.Role != t.Role:
		return refuse(NotAllowed, "the token is for a %s, not for a %.20s", t.Role, c.Role)
	case t.Replaces != "" && c.Name != t.Replaces:
		return refuse(NotAllowed, "the token is for host %s, not for host %s", t.Replaces, c.Name)
	case t.Replaces == "" && s.IsMember(c.Name):
		return NameTaken(c.Name)
	case s.Revoked(c.Serial):
		return refuse(NotAllowed, "the machine's certificate is revoked: have a new certificate signed")
	}
	if c.Config != nil {
		if refused := s.setConfig(*c.Config, by); refused != nil {
			return refused
		}
	}
	if refused := s.addHost(c.AddHost, by); refused != nil {
		return refused
	}
	// Record the certificate now, so that removing or replacing the host revokes it even if the machine never starts.
	if refused := s.registerCertificate(RegisterCertificate{Host: c.Name, Serial: c.Serial}, by); refused != nil {
		return refused
	}
	h := s.Hosts[c.Name]
	h.Enrolled = true
	s.changeHost(h, EventHostAdded, fmt.Sprintf("%s %s has joined with token %s", h.Role, h.Name, t.ID()), "", by)
	s.Tokens = slices.Clone(s.Tokens)
	used := &s.Tokens[slices.Index(s.Tokens, t)]
	used.UsedBy, used.Certificate = c.Name, c.Certificate
	return nil
}
