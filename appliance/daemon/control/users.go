package control

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/identity/pki"
	"bumpless/ha/replicated"
)

// Passwords is the part of package accounts that Users needs.
type Passwords interface {
	LogInFromNetwork(context.Context, api.Credentials) (config.User, error)
	Unlock(name string)
}

// Users handles the requests that manage accounts.
type Users struct {
	*Backend
	Passwords Passwords
}

// Register adds the handlers to mux.
func (u Users) Register(mux *api.Mux) {
	api.Handle(mux, api.ListUsers, api.IgnoreRequest(u.list))
	api.Handle(mux, api.AddUser, u.add)
	api.Handle(mux, api.RemoveUser, u.remove)
	api.Handle(mux, api.SetPassword, u.setPassword)
	api.Handle(mux, api.UnlockUser, u.unlock)
}

func (u Users) list(context.Context) ([]api.Account, error) {
	site, list := u.Config.Current(), []api.Account{}
	cas, err := pki.LoadTrust(site.PKIDir)
	for _, user := range site.Users {
		list = append(list, api.Account{Name: user.Name, Role: user.Role, MayLogIn: cas.Signed(user)})
	}
	return list, err
}

func (u Users) add(ctx context.Context, by api.Caller, r api.AccountRequest) (api.Accepted, error) {
	hash, err := config.HashPassword(r.Password)
	if err != nil {
		return api.Accepted{}, api.Refusef(replicated.Malformed, "%v", err)
	}
	text := fmt.Sprintf("add the account %s with the role %s", r.User, r.Role)
	return u.change(ctx, by, r, text, func(site config.Site) ([]config.User, error) {
		if err := mayAddAccount(by, site, r); err != nil {
			return nil, err
		}
		account, err := u.sign(config.User{Name: r.User, Role: r.Role, Password: hash})
		return append(slices.Clone(site.Users), account), err
	})
}

func mayAddAccount(by api.Caller, site config.Site, r api.AccountRequest) error {
	_, exists := site.User(r.User)
	_, isHost := site.Host(r.User)
	switch {
	case !slices.Contains(pki.Roles, r.Role):
		return api.Refusef(replicated.Malformed, "%.60q is not a role; want one of %v", r.Role, pki.Roles)
	case exists:
		return api.Refusef(replicated.NotAllowed, "the account %[1]s exists: run `bumpless user passwd %[1]s`, "+
			"or remove it first to change its role", r.User)
	case isHost:
		return api.Refusef(replicated.NotAllowed, "%s is the name of a host: choose another name", r.User)
	case len(site.Users) == 0 && r.Role != api.Engineer && !r.Force:
		return api.Refusef(replicated.NotAllowed, "the first account makes every console require a login: "+
			"add an ENGINEER first, or pass --force")
	}
	return mayKnowPassword(by, r.Role)
}

// mayKnowPassword refuses to let a user set a password with which that user would have more rights.
func mayKnowPassword(by api.Caller, role string) error {
	if by.Covers(role) {
		return nil
	}
	return by.Require(api.EffectHostFiles, "setting the password of an account with the role "+role)
}

func (u Users) remove(ctx context.Context, by api.Caller, r api.AccountRequest) (api.Accepted, error) {
	text := "remove the account " + r.User + " and end its logins"
	return u.change(ctx, by, r, text, func(site config.Site) ([]config.User, error) {
		return withoutAccount(by, site, r)
	})
}

func withoutAccount(by api.Caller, site config.Site, r api.AccountRequest) ([]config.User, error) {
	account, known := site.User(r.User)
	rest := slices.DeleteFunc(slices.Clone(site.Users), func(u config.User) bool { return u.Name == r.User })
	last := account.Role == api.Engineer &&
		!slices.ContainsFunc(rest, func(u config.User) bool { return u.Role == api.Engineer })
	switch {
	case !known:
		return nil, noAccount(r.User)
	case last && r.Force: // no other role could add an ENGINEER afterwards
		return rest, by.Require(api.EffectHostFiles, "removing the last ENGINEER")
	case last:
		return nil, api.Refusef(replicated.NotAllowed,
			"%s is the last ENGINEER, and only that role can do everything: add another ENGINEER first, "+
				"or pass --force", r.User)
	case r.User == by.Name: // the account may limit a certificate that has more rights
		return rest, by.Require(api.EffectHostFiles, "removing your own account")
	}
	return rest, nil
}

func noAccount(name string) error {
	return api.Refusef(replicated.NotFound, "there is no account %.60q: `bumpless user list` shows the accounts", name)
}

func (u Users) setPassword(ctx context.Context, by api.Caller, r api.AccountRequest) (api.Accepted, error) {
	if err := u.proveOwner(ctx, by, r); err != nil {
		return api.Accepted{}, err
	}
	hash, err := config.HashPassword(r.Password)
	if err != nil {
		return api.Accepted{}, api.Refusef(replicated.Malformed, "%v", err)
	}
	text := "change the password of " + r.User + " and end its logins"
	return u.change(ctx, by, r, text, func(site config.Site) (users []config.User, err error) {
		users = slices.Clone(site.Users)
		i := slices.IndexFunc(users, func(u config.User) bool { return u.Name == r.User })
		if i < 0 {
			return nil, noAccount(r.User)
		}
		if err := mayKnowPassword(by, users[i].Role); err != nil {
			return nil, err
		}
		users[i], err = u.sign(config.User{Name: r.User, Role: users[i].Role, Password: hash})
		return users, err
	})
}

// proveOwner requires the present password of a user who does not manage accounts. Otherwise a stolen laptop would give
// its thief the password too.
func (u Users) proveOwner(ctx context.Context, by api.Caller, r api.AccountRequest) error {
	switch {
	case by.May(api.EffectAccounts) || r.User != by.Name:
		return by.Require(api.EffectAccounts, "changing another user's password")
	case r.CurrentPassword == "":
		return api.Refusef(api.PasswordNeeded, "give your present password too: pass --current-password-file")
	}
	_, err := u.Passwords.LogInFromNetwork(ctx, api.Credentials{Name: r.User, Password: r.CurrentPassword})
	return err
}

// sign adds the CA's signature to an account, unless the site has an offline CA.
func (u Users) sign(account config.User) (config.User, error) {
	ca := pki.Online{Dir: u.Config.Current().PKIDir, Host: u.Self}
	if own, err := ca.Certificate(); err != nil || !pki.Renews(own) {
		return account, err
	}
	return ca.SignAccount(account)
}

// change commits the accounts that edit returns. edit authorises the change.
func (u Users) change(
	ctx context.Context, by api.Caller, r api.AccountRequest, what string, edit func(config.Site) ([]config.User, error),
) (api.Accepted, error) {
	result, err := u.changeConfig(ctx, by, configEdit{
		dryRun: r.DryRun, onlyUsers: true,
		apply: func(_ replicated.State, site config.Site) (_ config.Site, err error) {
			site.Users, err = edit(site)
			return site, err
		},
	})
	if err != nil || r.DryRun {
		return api.Accepted{Text: "would " + what}, err
	}
	// The next request, such as a login, must find the change on this host.
	for site := range u.Config.Watch(ctx) {
		if site.Revision >= result.Revision {
			break
		}
	}
	return api.Accepted{Text: "done: " + what}, nil
}

func (u Users) unlock(ctx context.Context, by api.Caller, r api.AccountRequest) (api.Accepted, error) {
	if by.IsHost() {
		u.Passwords.Unlock(r.User)
		return api.Accepted{}, nil
	}
	if err := u.Cluster.RequireServer(); err != nil {
		return api.Accepted{}, err
	}
	if _, known := u.Config.Current().User(r.User); !known {
		return api.Accepted{}, noAccount(r.User)
	}
	if r.DryRun {
		return api.Accepted{Text: "would unlock the account " + r.User}, nil
	}
	u.Passwords.Unlock(r.User)
	ctx, cancel := context.WithTimeout(ctx, api.CallTimeout/6)
	defer cancel()
	others := u.Cluster.Others()
	results := make(chan error, len(others))
	for _, host := range others {
		go func() {
			_, err := api.UnlockUser.Call(ctx, u.Cluster.Peer(host), api.AccountRequest{User: r.User})
			results <- err
		}()
	}
	var failed error
	for range others {
		failed = errors.Join(failed, <-results)
	}
	if failed != nil {
		return api.Accepted{Text: fmt.Sprintf("the account %s is unlocked, except on these hosts: %v", r.User, failed)}, nil
	}
	return api.Accepted{Text: "the account " + r.User + " is unlocked on every host"}, nil
}
