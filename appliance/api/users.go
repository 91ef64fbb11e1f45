package api

import (
	"encoding/json"
)

// Endpoints for front ends that have users of their own, such as the serial console.
var (
	LogIn = endpoint[Credentials, Caller](Route{
		Name: "user/login", Effect: EffectLogIn,
		Summary: "check a user's password, and return the user's name and role",
	})
	Identify = endpoint[Nothing, Caller](Route{
		Name: "user/identify", Effect: EffectRead,
		Summary: "return the caller's name, and the role that applies now",
	})
	RunConsoleCommand = endpoint[ConsoleCommand, Nothing](Route{
		Name: "console/command", Effect: EffectInstall,
		Summary: "authorise and record a command that an appliance's console carries out itself",
	})
)

// AnonymousRole is the role of a caller who has not logged in yet. It may only send requests with EffectLogIn.
const AnonymousRole = "ANONYMOUS"

// Anonymous is the caller of LogIn.
var Anonymous = Caller{Name: "(unknown)", Role: AnonymousRole}

// Credentials is what a user types to log in. Neither field may be logged, because users sometimes type their password
// at the prompt for the name.
type Credentials struct {
	Name     string `json:"name"`
	Password string `json:"password"`
}

// ConsoleCommand names a command of an appliance's console. It omits the arguments, which can be keys.
type ConsoleCommand struct {
	Command string `json:"command"`
	// Downgrade is true if the command may install an older version, as in InstallRequest.
	Downgrade bool `json:"downgrade,omitempty"`
}

// consoleCommands lists the commands of an appliance's console that need less than the effect unclassified.
var consoleCommands = map[string]Effect{
	"versions":     EffectRead,
	"data":         EffectRead,
	"log":          EffectRead,
	"ports":        EffectRead,
	"apply-config": EffectRead, // it only sends ApplyConfig
	"csr":          EffectInstall,
	"install":      EffectInstall,
	"reboot":       EffectInstall,
	"poweroff":     EffectInstall,
	"secure-boot":  EffectInstall,
}

// Effect returns the effect of the command. A console need not send RunConsoleCommand for EffectRead.
func (c ConsoleCommand) Effect() Effect {
	if e, listed := consoleCommands[c.Command]; listed {
		return e
	}
	return unclassified
}

// identify returns c with the role of the account of the same name, if the configuration has one. So a user has the
// same role by certificate and by password. An account never raises the rights that a certificate proves.
func (m *Mux) identify(c Caller) (Caller, error) {
	account, known := m.config.Current().User(c.Name)
	if !known || !c.IsUser() {
		return c, nil
	}
	if !c.Covers(account.Role) {
		return c, Refusef("permission-denied",
			"%s has authenticated with the role %s, but the account in the configuration has the role %s: "+
				"use a certificate with that role, or correct the account", c.Name, c.Role, account.Role)
	}
	c.Role = account.Role
	return c, nil
}

// recordedAs returns the session and the request that are recorded for a request of the caller by. A login is recorded
// under the name of its account, if the account exists, and without what the user has typed.
func (s Session) recordedAs(by Caller, r *Route, request []byte) (*Session, []byte) {
	s.caller = by
	if r.Effect != EffectLogIn {
		return &s, request
	}
	var c WebCredentials
	_ = json.Unmarshal(request, &c)               // a malformed request names no account
	byLink := r == WebLogIn.Route && c.Link != "" // the name beside a link is not checked
	if account, known := s.mux.config.Current().User(c.Name); known && by == Anonymous && !byLink {
		s.caller = Caller{Name: account.Name, Role: account.Role}
	}
	return &s, nil
}
