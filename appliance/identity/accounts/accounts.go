// Package accounts checks the passwords of users, and locks an account after too many wrong passwords.
//
// Front ends send api.LogIn, and never see a password hash. The daemon handles that request. While the daemon is down,
// an appliance's console handles it with the same code and the same file.
//
// Each host counts for itself, so that a login needs no quorum. A lock lasts for minutes, never permanently, because
// the serial console is the access of last resort. For the same reason, wrong passwords from the network are counted
// separately, and lock an account only for the web page and `bumpless user login`.
package accounts

import (
	"context"
	"log/slog"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
)

const (
	freeTries   = 5
	firstLock   = time.Minute
	longestLock = 15 * time.Minute
)

// errRefused is the response to every failed login. It does not reveal whether the account exists or is locked.
var errRefused = api.Refusef("login-failed",
	"the name or the password is wrong, or the account is locked; "+
		"%d wrong passwords lock an account for %.0f to %.0f minutes", freeTries, firstLock.Minutes(),
	longestLock.Minutes())

// Accounts handles api.LogIn and api.WebLogIn.
type Accounts struct {
	config   *config.Live
	onLocked func(account string, wrong int)
	// turn admits one login at a time, so that guessing takes at most one CPU. It guards counts.
	turn   chan struct{}
	counts counts
	// networkTurn admits one login from the network at a time.
	networkTurn chan struct{}
	links       links
}

// New returns the Accounts of the users in cfg. It calls onLocked whenever a wrong password has locked an account.
func New(cfg *config.Live, log *slog.Logger, onLocked func(account string, wrong int)) *Accounts {
	return &Accounts{
		config:      cfg,
		onLocked:    onLocked,
		turn:        make(chan struct{}, 1),
		networkTurn: make(chan struct{}, 1),
		counts:      counts{dir: cfg.Current().StateDir, log: log},
	}
}

// Register adds the handlers of logins and of the console's own commands to mux.
func (a *Accounts) Register(mux *api.Mux) {
	api.Handle(mux, api.LogIn, func(ctx context.Context, _ api.Caller, c api.Credentials) (api.Caller, error) {
		user, err := a.logIn(ctx, c, atConsole)
		return api.Caller{Name: user.Name, Role: user.Role}, err
	})
	a.registerWeb(mux)
	api.Handle(mux, api.RunConsoleCommand, func(context.Context, api.Caller, api.ConsoleCommand) (api.Nothing, error) {
		return api.Nothing{}, nil // the Mux has authorised and recorded the command
	})
}

// logIn does the same work for a known, an unknown and a locked account, so that its duration reveals nothing.
func (a *Accounts) logIn(ctx context.Context, c api.Credentials, at place) (config.User, error) {
	select {
	case a.turn <- struct{}{}:
		defer func() { <-a.turn }()
	case <-ctx.Done():
		return config.User{}, ctx.Err()
	}
	site := a.config.Current()
	var attempt tries
	admitted := false
	// Count the attempt as wrong before it is checked. Otherwise a crash at the right moment would give a free guess.
	a.counts.update(site.Users, func(all map[string]tries) {
		if account, known := site.User(c.Name); known {
			attempt, admitted = all[keyOf(account, at)].attempt(time.Now())
			all[keyOf(account, at)] = attempt
		}
	})
	user, correct := site.LogIn(c.Name, c.Password)
	switch {
	case admitted && correct:
		a.counts.update(site.Users, func(all map[string]tries) { delete(all, keyOf(user, at)) })
		return user, nil
	case admitted && attempt.Wrong >= freeTries:
		a.onLocked(c.Name, attempt.Wrong)
	}
	return config.User{}, errRefused
}

// Unlock forgets the wrong passwords of an account on this host.
func (a *Accounts) Unlock(name string) {
	a.turn <- struct{}{}
	defer func() { <-a.turn }()
	site := a.config.Current()
	account, _ := site.User(name) // an unknown account has no counts
	a.counts.update(site.Users, func(all map[string]tries) {
		delete(all, keyOf(account, atConsole))
		delete(all, keyOf(account, fromNetwork))
	})
}

// tries counts the consecutive wrong passwords of one account.
type tries struct {
	Wrong int `json:"wrong"`
	// LastMs is the time of the last wrong password, in milliseconds since 1970.
	LastMs int64 `json:"last_ms"`
}

// lock returns how long the account is locked after its last wrong password. From freeTries on, each wrong password
// doubles that time, up to longestLock.
func (t tries) lock() time.Duration {
	if t.Wrong < freeTries {
		return 0
	}
	return min(firstLock<<min(t.Wrong-freeTries, 10), longestLock)
}

// attempt returns t with one more wrong password, and true. If the account is locked, it counts nothing and returns
// false.
func (t tries) attempt(now time.Time) (_ tries, admitted bool) {
	t.LastMs = min(t.LastMs, now.UnixMilli()) // a clock that was set back must not lengthen the lock
	if now.Sub(time.UnixMilli(t.LastMs)) < t.lock() {
		return t, false
	}
	return tries{t.Wrong + 1, now.UnixMilli()}, true
}
