package api

import (
	"slices"
	"strings"
)

// Effect is something that a request can do to the site. EffectRules describes each.
type Effect string

// Effects of a request.
const (
	EffectRead        Effect = "read"
	EffectLogIn       Effect = "login"
	EffectAnnotate    Effect = "annotate"
	EffectOperate     Effect = "operate"
	EffectInterrupt   Effect = "interrupt"
	EffectAccess      Effect = "access"
	EffectMembership  Effect = "membership"
	EffectInstall     Effect = "install"
	EffectAdminister  Effect = "administer"
	EffectAccounts    Effect = "accounts"
	EffectOwnPassword Effect = "own-password"
	EffectAudit       Effect = "audit"
	EffectConfigure   Effect = "configure"
	EffectUnprotect   Effect = "unprotect"
	EffectSplitBrain  Effect = "split-brain"
	EffectDiscard     Effect = "discard"
	EffectGuestSystem Effect = "guest-system"
	EffectHostFiles   Effect = "host-files"
	EffectInternal    Effect = "internal"
)

// EffectRule states which users may cause an effect.
type EffectRule struct {
	Effect Effect
	Roles  []string
	// Meaning continues the sentence "A request with this effect ...".
	Meaning string
}

// users lists the roles of all users.
var users = []string{Viewer, Operator, Engineer, Installer, SecurityAdmin, SecurityAuditor, RoleManager}

// effectRules is the only place that gives users their rights.
var effectRules = []EffectRule{
	{EffectRead, users, "changes nothing"},
	{EffectLogIn, []string{AnonymousRole}, "checks a password or a join token for a front end, such as the serial console"},
	{EffectAnnotate, []string{Operator, Engineer, SecurityAuditor}, "adds a note to the records"},
	{EffectOperate, []string{Operator, Engineer},
		"starts or moves a guest, handles alarms, or puts load on a host; it keeps every downtime budget"},
	{EffectInterrupt, []string{Operator, Engineer}, "stops a guest whose partner is able to trip, or that has none"},
	{EffectAccess, []string{Operator, Engineer}, "reads or writes a guest's serial line or screen"},
	{EffectMembership, []string{Operator, Engineer, Installer}, "adds a host, or removes a host that runs no guest"},
	{EffectInstall, []string{Engineer, Installer}, "installs a signed release, or restarts a host that runs no guest"},
	{EffectAdminister, []string{Engineer, SecurityAdmin},
		"renews or revokes a certificate, rotates the CA, or limits or ends sessions"},
	{EffectAccounts, []string{Engineer, SecurityAdmin, RoleManager},
		"removes or unlocks an account, or sets the password of an account that has no more rights than the caller"},
	{EffectOwnPassword, users, "changes the caller's own password"},
	{EffectAudit, []string{Engineer, SecurityAdmin, SecurityAuditor}, "reads the audit trail"},
	{EffectConfigure, []string{Operator, Engineer, SecurityAdmin},
		"submits a configuration; each changed field adds an effect"},
	{EffectUnprotect, []string{Engineer}, "can leave a bay without protection, or weakens the check that prevents it"},
	{EffectSplitBrain, []string{Engineer}, "makes a guest run twice if the user is mistaken"},
	{EffectDiscard, []string{Engineer}, "deletes or gives up data"},
	{EffectGuestSystem, []string{Engineer}, "changes a guest's software, virtual hardware or networks"},
	{EffectHostFiles, []string{Engineer}, "reaches a host's files, programs or keys, and so equals root"},
	{EffectInternal, nil, "is a step of a protocol between daemons"},
}

// EffectRules returns the rule of each effect.
func EffectRules() []EffectRule { return slices.Clone(effectRules) }

func (e Effect) rule() (EffectRule, bool) {
	if i := slices.IndexFunc(effectRules, func(r EffectRule) bool { return r.Effect == e }); i >= 0 {
		return effectRules[i], true
	}
	return EffectRule{}, false
}

// IsUser reports whether c has the role of a user, as opposed to a machine.
func (c Caller) IsUser() bool { return slices.Contains(users, c.Role) }

// May reports whether c is a user whose role has the effect e.
func (c Caller) May(e Effect) bool {
	rule, _ := e.rule() // no role has an unknown effect
	return slices.Contains(rule.Roles, c.Role)
}

// Require returns a *Refusal with the code "permission-denied" unless c may cause the effect e. what names the part of
// the request that has the effect. A handler calls Require if the effect depends on the state of the site.
func (c Caller) Require(e Effect, what string) error {
	if c.May(e) {
		return nil
	}
	rule, _ := e.rule() // no role has an unknown effect
	return Refusef("permission-denied", "%s has the role %s: %s needs the role %s (effect %s)", c.Name, c.Role, what,
		strings.Join(rule.Roles, " or "), e)
}
