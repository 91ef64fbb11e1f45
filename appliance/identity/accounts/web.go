package accounts

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
)

// LinkLifetime is how long a login link can be used.
const LinkLifetime = time.Minute

// maxLinks is the number of unused login links that one user may have.
const maxLinks = 16

var errBadLink = api.Refusef("login-failed",
	"the login link has expired or was already used; run `bumpless site web` for a new link")

// links holds the login links that have not been used.
type links struct {
	mu     sync.Mutex
	unused []link // oldest first
}

type link struct {
	digest  [sha256.Size]byte
	user    api.Caller
	created time.Time
	valid   func() bool
}

func (a *Accounts) registerWeb(mux *api.Mux) {
	api.Handle(mux, api.WebLogIn, func(ctx context.Context, _ api.Caller, c api.WebCredentials) (api.WebToken, error) {
		user, valid, err := a.webLogIn(ctx, c)
		if err != nil {
			return api.WebToken{}, err
		}
		return mux.StartWebSession(user, api.OriginOf(ctx), valid), nil
	})
	api.Handle(mux, api.CheckWebSession, func(_ context.Context, _ api.Caller, c api.WebCheck) (api.Caller, error) {
		return mux.WebUser(c)
	})
	api.Handle(mux, api.WebLogOut, func(_ context.Context, _ api.Caller, t api.WebToken) (api.Nothing, error) {
		mux.EndWebSession(t)
		return api.Nothing{}, nil
	})
}

// webLogIn returns the user whom c identifies, and a function that reports whether these credentials still hold.
func (a *Accounts) webLogIn(ctx context.Context, c api.WebCredentials) (api.Caller, func() bool, error) {
	if c.Link != "" {
		l, found := a.links.take(c.Link)
		if !found || !l.valid() {
			return api.Caller{}, nil, errBadLink
		}
		return l.user, l.valid, nil
	}
	unchanged := a.unchanged(c.Name)
	user, err := a.LogInFromNetwork(ctx, c.Credentials)
	return api.Caller{Name: user.Name, Role: user.Role}, unchanged, err
}

// LogInFromNetwork returns the account that the credentials prove.
func (a *Accounts) LogInFromNetwork(ctx context.Context, c api.Credentials) (config.User, error) {
	// Logins from the network queue here, so that a login at the console waits for at most one of them.
	select {
	case a.networkTurn <- struct{}{}:
	case <-ctx.Done():
		return config.User{}, ctx.Err()
	}
	began := time.Now()
	user, err := a.logIn(ctx, c, fromNetwork)
	// After a wrong password, the pause keeps guessing from taking more than a quarter of a CPU from the daemon.
	pause := time.Duration(0)
	if err != nil {
		pause = min(3*time.Since(began), time.Second)
	}
	time.AfterFunc(pause, func() { <-a.networkTurn })
	return user, err
}

// unchanged returns a function that reports whether an account is the same as now. That includes an account that
// does not exist, as for most users with a certificate.
func (a *Accounts) unchanged(name string) func() bool {
	before, _ := a.config.Current().User(name) // the zero User if there is no account
	return func() bool {
		now, _ := a.config.Current().User(name)
		return now == before
	}
}

// NewLink returns the secret of a link with which user can log in to the web page once, within LinkLifetime. The link
// and its session end when the user's account changes, or when valid returns false.
func (a *Accounts) NewLink(user api.Caller, valid func() bool) string {
	secret, unchanged := rand.Text(), a.unchanged(user.Name)
	a.links.add(link{
		digest: sha256.Sum256([]byte(secret)), user: user, created: time.Now(),
		valid: func() bool { return unchanged() && valid() },
	})
	return secret
}

func (l link) expired() bool { return time.Since(l.created) > LinkLifetime }

func (ls *links) add(l link) {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	ls.unused = append(slices.DeleteFunc(ls.unused, link.expired), l)
	own := func(o link) bool { return o.user.Name == l.user.Name }
	n := 0
	for _, o := range ls.unused {
		if own(o) {
			n++
		}
	}
	if oldest := slices.IndexFunc(ls.unused, own); n > maxLinks {
		ls.unused = slices.Delete(ls.unused, oldest, oldest+1)
	}
}

// take removes the link with that secret and returns it, unless it has expired.
func (ls *links) take(secret string) (_ link, found bool) {
	digest := sha256.Sum256([]byte(secret))
	ls.mu.Lock()
	defer ls.mu.Unlock()
	i := slices.IndexFunc(ls.unused, func(l link) bool { return l.digest == digest })
	if i < 0 {
		return link{}, false
	}
	l := ls.unused[i]
	ls.unused = slices.Delete(ls.unused, i, i+1)
	return l, !l.expired()
}
