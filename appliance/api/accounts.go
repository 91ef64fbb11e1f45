package api

import "slices"

// Endpoints that manage the accounts in the configuration.
var (
	ListUsers = endpoint[Nothing, []Account](Route{
		Name: "user/list", Effect: EffectRead,
		Summary: "list the accounts and their roles",
	})
	AddUser = endpoint[AccountRequest, Accepted](Route{
		Name: "user/add", Effect: EffectAccounts,
		Summary: "add an account whose role has no more rights than the caller",
	})
	RemoveUser = endpoint[AccountRequest, Accepted](Route{
		Name: "user/remove", Effect: EffectAccounts,
		Summary: "remove an account, and end its logins",
	})
	SetPassword = endpoint[AccountRequest, Accepted](Route{
		Name: "user/passwd", Effect: EffectOwnPassword,
		Summary: "change a password, and end the account's logins; another user's password needs the effect accounts",
	})
	UnlockUser = endpoint[AccountRequest, Accepted](Route{
		Name: "user/unlock", Effect: EffectAccounts, Hosts: servers,
		Summary: "forget an account's wrong passwords on every host",
	})
)

// Account describes an account without its password.
type Account struct {
	Name string `json:"name"`
	Role string `json:"role"`
	// MayLogIn is true if the CA has signed the account, so that it works for `bumpless user login`.
	MayLogIn bool `json:"may_log_in"`
}

// AccountRequest changes an account. Its passwords must not be logged.
type AccountRequest struct {
	User string `json:"user"`
	// Role is the role of a new account.
	Role     string `json:"role,omitempty"`
	Password string `json:"password,omitempty"`
	// CurrentPassword is required of a user who may change only the own password.
	CurrentPassword string `json:"current_password,omitempty"`
	// Force allows accounts of which none is an ENGINEER.
	Force  bool `json:"force,omitempty"`
	DryRun bool `json:"dry_run,omitempty"`
}

// PasswordNeeded is the code of the refusal of an AccountRequest that lacks CurrentPassword.
const PasswordNeeded = "password-needed"

// Covers reports whether c has every right of a role.
func (c Caller) Covers(role string) bool {
	return !slices.ContainsFunc(effectRules, func(r EffectRule) bool {
		return slices.Contains(r.Roles, role) && !c.May(r.Effect)
	})
}
