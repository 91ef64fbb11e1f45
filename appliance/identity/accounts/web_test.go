package accounts

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
)

func TestTheNetworkCannotLockTheConsoleOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t, t.TempDir())
		webLogIn := func(password string) error {
			c := api.WebCredentials{Credentials: api.Credentials{Name: "alice", Password: password}}
			_, err := api.WebLogIn.Call(t.Context(), h.conn, c)
			return err
		}
		for range freeTries {
			_ = webLogIn("a guess") // refused
		}
		if !h.logIn("alice", password) {
			t.Error("alice cannot log in at the console; want only the web page locked")
		}
		if err := webLogIn(password); err != error(errRefused) || len(h.locked) != 1 {
			t.Errorf("web login = %v with the locks %q; want one lock, which the console's login does not end",
				err, h.locked)
		}
		if strings.Contains(h.log.String(), "a guess") {
			t.Errorf("the log has a password:\n%s", &h.log)
		}
	})
}

// webHost returns a daemon that ends idle sessions after 15 minutes.
func webHost(t *testing.T) (*api.Mux, *Accounts) {
	log := slog.New(slog.DiscardHandler)
	cfg := config.NewLive(config.Site{Access: config.Access{IdleTimeoutS: 900}})
	mux, a := api.NewMux(log), New(cfg, log, nil)
	mux.SetConfig(cfg)
	a.Register(mux)
	t.Cleanup(func() { mux.Sessions(api.EndSessionsRequest{}) })
	return mux, a
}

var eva = api.Caller{Name: "eva", Role: api.Operator}

func always() bool { return true }

func useLink(t *testing.T, mux *api.Mux, secret string) (api.WebToken, error) {
	return api.WebLogIn.Call(t.Context(), mux.As(api.Anonymous), api.WebCredentials{Link: secret})
}

func TestALinkExpiresAndEndsWithItsCredentials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mux, a := webHost(t)
		revoked := false
		early, late := a.NewLink(eva, func() bool { return !revoked }), a.NewLink(eva, always)
		time.Sleep(LinkLifetime - time.Second)
		session, err := useLink(t, mux, early)
		if user, _ := mux.AuthenticateWeb(session.Token, api.Drain.Route); err != nil || user != eva {
			t.Fatalf("a new link gives the user %v, %v; want %v", user, err, eva)
		}
		if _, err := mux.AuthenticateWeb(session.Token, api.GetWebLink.Route); err == nil {
			t.Error("a web session may create a link; want a refusal")
		}
		time.Sleep(2 * time.Second)
		if _, err := useLink(t, mux, late); err == nil {
			t.Error("an expired link works")
		}
		synctest.Wait()
		revoked = true
		if _, err := mux.AuthenticateWeb(session.Token, api.Drain.Route); err == nil {
			t.Error("the session works after a revocation")
		}
	})
}

func TestOnlyTheUsersActionsKeepASessionAlive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mux, _ := webHost(t)
		used, watched := mux.StartWebSession(eva, "", always), mux.StartWebSession(eva, "", always)
		var usedErr, watchedErr error
		for range 16 {
			time.Sleep(time.Minute)
			_, usedErr = mux.WebUser(api.WebCheck{WebToken: used, Active: true})
			_, watchedErr = mux.WebUser(api.WebCheck{WebToken: watched})
		}
		if usedErr != nil || watchedErr == nil {
			t.Errorf("after 16 minutes, the used session gives %v and the idle session %v", usedErr, watchedErr)
		}
	})
}

func TestAUsersSessionsAndLinksAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mux, a := webHost(t)
		other := api.Caller{Name: "vic", Role: api.Viewer}
		session, link := mux.StartWebSession(other, "", always), a.NewLink(other, always)
		for range 100 {
			mux.StartWebSession(eva, "", always)
			a.NewLink(eva, always)
		}
		synctest.Wait()
		if n := len(mux.Sessions(api.EndSessionsRequest{DryRun: true})); n > 33 || len(a.links.unused) > maxLinks+1 {
			t.Errorf("there are %d sessions and %d links", n, len(a.links.unused))
		}
		_, sessionErr := mux.WebUser(api.WebCheck{WebToken: session})
		if _, linkErr := useLink(t, mux, link); sessionErr != nil || linkErr != nil {
			t.Errorf("another user's session gives %v, and the link %v; want both to work", sessionErr, linkErr)
		}
	})
}
