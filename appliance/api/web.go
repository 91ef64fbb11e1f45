package api

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"slices"
	"time"

	"bumpless/appliance/evidence/trail"
)

// Endpoints for the sessions of the web page. The daemon holds these sessions; the web server only passes tokens on.
var (
	GetWebLink = endpoint[Nothing, WebLink](Route{
		Name: "web/link", Effect: EffectRead,
		Summary: "return the address of the web page, and a link that logs the caller in once",
	})
	WebLogIn = endpoint[WebCredentials, WebToken](Route{
		Name: "web/login", Effect: EffectLogIn,
		Summary: "check a password or a login link, and start a session of the web page",
	})
	CheckWebSession = endpoint[WebCheck, Caller](Route{
		Name: "web/session", Effect: EffectRead,
		Summary: "return the user of a session of the web page",
	})
	WebLogOut = endpoint[WebToken, Nothing](Route{
		Name: "web/logout", Effect: EffectRead,
		Summary: "end a session of the web page",
	})
)

// WebLink describes the web page of one host.
type WebLink struct {
	URL string `json:"url"`
	// Fingerprint is the SHA-256 hash of the page's certificate.
	Fingerprint string `json:"fingerprint"`
	// Link logs User in once, if it is used within ValidS seconds.
	Link   string `json:"link"`
	User   Caller `json:"user"`
	ValidS int    `json:"valid_s"`
}

// WebCredentials holds either a name and a password, or the secret of a login link. No field may be logged.
type WebCredentials struct {
	Credentials
	Link string `json:"link,omitempty"`
}

// WebToken identifies a session of the web page. It must not be logged.
type WebToken struct {
	Token string `json:"token"`
}

// WebCheck asks for the user of a session. Active reports that the user has just done something, which restarts the
// idle timeout.
type WebCheck struct {
	WebToken
	Active bool `json:"active,omitempty"`
}

// maxWebSessions is the number of web sessions that one user may have on a host.
const maxWebSessions = 32

var errNoWebSession = Refusef(SessionEnded, "your session has ended; log in again")

// webSession is the part of a tracked session that only sessions of the web page have.
type webSession struct {
	digest [sha256.Size]byte // of the token, so that the duration of a comparison reveals nothing
	ctx    context.Context   // ends with the session
	valid  func() bool
}

// StartWebSession starts a session for a user whom the caller has authenticated, and returns its token. The session
// ends when valid returns false, when it has been idle for access.idle_timeout_s, or when an administrator ends it.
// If the user has too many sessions, the least recently used session ends.
func (m *Mux) StartWebSession(user Caller, origin string, valid func() bool) WebToken {
	token := rand.Text() + rand.Text()
	s := m.As(user).From(origin)
	ctx, t, release := s.track(context.Background(), user, CheckWebSession.Route, KindEndpoint, nil)
	s.enterWebSession(trail.Started, "")
	context.AfterFunc(ctx, func() {
		release()
		s.enterWebSession(trail.Done, context.Cause(ctx).Error())
	})

	m.sessions.mu.Lock()
	defer m.sessions.mu.Unlock()
	t.web = &webSession{digest: sha256.Sum256([]byte(token)), ctx: ctx, valid: valid}
	own := slices.DeleteFunc(slices.Clone(m.sessions.open), func(o *tracked) bool {
		return o.web == nil || o.web.ctx.Err() != nil || o.User.Name != user.Name
	})
	if len(own) > maxWebSessions {
		slices.MinFunc(own, func(a, b *tracked) int { return a.active.Compare(b.active) }).
			end(Refusef(SessionEnded, "the user has too many sessions"))
	}
	return WebToken{token}
}

func (s *Session) enterWebSession(result trail.Result, reason string) {
	if s.mux.trail == nil {
		return
	}
	e := trail.Entry{
		Category: trail.Access, Action: CheckWebSession.Name, Result: result,
		User: s.caller.Name, Role: s.caller.Role, Origin: s.origin,
	}
	if reason != "" {
		e.Details = map[string]string{"reason": reason}
	}
	s.mux.trail.Add(e, SourceOf(s.caller))
}

// WebNoUser is the token with which the web server sends WebLogIn.
const WebNoUser = "none"

// AuthenticateWeb returns the caller of a request that the web server sends with a token.
func (m *Mux) AuthenticateWeb(token string, r *Route) (Caller, error) {
	if r == WebLogIn.Route {
		return Anonymous, nil
	}
	user, err := m.WebUser(WebCheck{WebToken: WebToken{token}})
	if err == nil && r == GetWebLink.Route { // a link would let a stolen token outlive its session
		err = Refusef("permission-denied", "a session of the web page cannot create a login link")
	}
	return user, err
}

// WebUser returns the user of a session of the web page, or a *Refusal with the code SessionEnded.
func (m *Mux) WebUser(c WebCheck) (Caller, error) {
	t := m.sessions.findWeb(c.WebToken)
	if t == nil {
		return Caller{}, errNoWebSession
	}
	if !m.sessions.stillValid(t) {
		t.end(errAccountChanged)
		return Caller{}, errNoWebSession
	}
	if c.Active {
		m.sessions.noteInput(t)
	}
	return t.User, nil
}

// EndWebSession ends a session of the web page. It does nothing if there is no such session.
func (m *Mux) EndWebSession(token WebToken) {
	if t := m.sessions.findWeb(token); t != nil {
		t.end(Refusef(SessionEnded, "the user has logged out"))
	}
}

func (table *sessionTable) findWeb(token WebToken) *tracked {
	digest := sha256.Sum256([]byte(token.Token))
	table.mu.Lock()
	defer table.mu.Unlock()
	for _, t := range table.open {
		if t.web != nil && t.web.digest == digest && t.web.ctx.Err() == nil {
			return t
		}
	}
	return nil
}

// stillValid reports whether the credentials with which a web session was started still hold. It returns true for
// other sessions.
func (table *sessionTable) stillValid(t *tracked) bool {
	table.mu.Lock()
	web := t.web
	table.mu.Unlock()
	return web == nil || web.valid()
}

// lastAccess returns when a user last gave input to a guest's console or screen. table.mu must be held.
func (table *sessionTable) lastAccess(user Caller) (last time.Time) {
	for _, t := range table.open {
		if t.User == user && t.route.Effect == EffectAccess && t.active.After(last) {
			last = t.active
		}
	}
	return last
}

type originKey struct{}

// OriginOf returns the origin of the request that an Endpoint's handler has received with ctx; see Session.From.
func OriginOf(ctx context.Context) string {
	origin, _ := ctx.Value(originKey{}).(string) // "" outside a handler
	return origin
}
