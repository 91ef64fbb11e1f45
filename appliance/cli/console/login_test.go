package console

import (
	"context"
	"io"
	"log/slog"
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/api/apitest"
	"bumpless/appliance/config"
	"bumpless/appliance/identity/accounts"
)

// passwordHash is the hash of the password "correct horse", with few rounds to keep the tests fast.
const passwordHash = "pbkdf2-sha256:1000:MDEyMzQ1Njc4OWFiY2RlZg:cBg8D2DungRB9k76szThf5ehfyBz991ay6PT8Srwk4M"

// newLogin serves a console that requires a login, and returns its pty.
func newLogin(t *testing.T, f *apitest.Daemon, logoutS int) *pty {
	p, _ := newLiveLogin(t, f, logoutS)
	return p
}

// newLiveLogin is like newLogin, and also returns the configuration.
func newLiveLogin(t *testing.T, f *apitest.Daemon, logoutS int) (*pty, *config.Live) {
	p := newPTY(t)
	site := config.Site{
		Site:     "north",
		StateDir: t.TempDir(),
		Access:   config.Access{Notice: []string{"Authorised use only."}},
		Users: []config.User{
			{Name: "alice", Role: "OPERATOR", Password: passwordHash},
			{Name: "vic", Role: "VIEWER", Password: passwordHash},
		},
	}
	log := slog.New(slog.NewTextHandler(io.Discard, nil))
	site.Hosts = []config.Host{{Name: "host-a"}}
	site.Access.IdleTimeoutS = logoutS
	cfg, mux := config.NewLive(site), f.Mux()
	accounts.New(cfg, log, func(string, int) {}).Register(mux)
	login := NewLogin(cfg, "host-a", func(ctx context.Context, c api.Credentials) (api.Caller, error) {
		return api.LogIn.Call(ctx, mux.As(api.Anonymous), c)
	})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		Serve(ctx, p.device, 115200, Identity{Site: "north", Host: "host-a", Role: "ENGINEER", Login: login}, mux, log)
	}()
	t.Cleanup(func() { cancel(); <-done })
	return p, login.config
}

func TestLoginSetsUsersRole(t *testing.T) {
	f := &apitest.Daemon{Plays: apitest.Drained()}
	p := newLogin(t, f, 600)
	p.expect("host-a login: ")
	p.enter("guest list\r\r") // read as a name, not as a command
	p.expect("password is wrong")
	p.expect("login: ")
	p.enter("vic\r")
	p.expect("Password: ")
	p.enter("correct hoX\x7frse\r")
	got := p.expect(prompt)
	if strings.Contains(got, "rse") || !strings.Contains(got, "You act as VIEWER") {
		t.Errorf("after the password = %q; want the role, and no password", got)
	}
	p.enter("\x1b[A\r") // try to recall the previous line
	if got := p.expect(prompt); strings.Contains(got, "correct") {
		t.Errorf("arrow up = %q; want no password", got)
	}
	p.enter("host drain host-a\r")
	if got := p.expect(prompt); !strings.Contains(got, "refused: vic has the role VIEWER") {
		t.Errorf("drain = %q; want a refusal by name and role", got)
	}
	p.enter("exit\r")
	p.expect("host-a login: ")
	p.enter("alice\r")
	p.expect("Password: ")
	p.enter("correct horse\r")
	p.expect(prompt)
	p.enter("host drain host-a --no-wait\r")
	p.expect(prompt)
	if want := `drain OPERATOR{"host":"host-a"}`; f.Last() != want {
		t.Errorf("asked %q; want %q", f.Last(), want)
	}
}

func TestTheNoticePrecedesEveryLogin(t *testing.T) {
	p := newLogin(t, &apitest.Daemon{}, 600)
	for range 2 {
		p.expect("Authorised use only.\r\nhost-a login: ")
		p.enter("\r")
	}
	id := Identity{Notice: "Authorised use only.\n"}
	if got := id.Greeting(config.User{}); !strings.HasPrefix(got, id.Notice) {
		t.Errorf("the greeting of a port without login is %q; want the notice first", got)
	}
}

func TestIdleUserIsLoggedOut(t *testing.T) {
	p := newLogin(t, &apitest.Daemon{Plays: apitest.Drained()[:4], Hold: true}, 1)
	for _, command := range []string{"", "host drain host-a\r"} {
		p.expect("login: ")
		p.enter("alice\r")
		p.expect("Password: ")
		p.enter("correct horse\r")
		p.expect(prompt)
		p.enter(command)
		p.expect("Logged out: no command for 1s.")
	}
	p.expect("login: ")
}

func TestUsersFollowTheConfiguration(t *testing.T) {
	f := &apitest.Daemon{Plays: apitest.Drained()}
	p, cfg := newLiveLogin(t, f, 600)
	logIn := func(name, want string) {
		t.Helper()
		p.expect("login: ")
		p.enter(name + "\r")
		p.expect("Password: ")
		p.enter("correct horse\r")
		p.expect(want)
	}
	logIn("alice", prompt)
	next := *cfg.Current()
	next.Users = []config.User{{Name: "bob", Role: "VIEWER", Password: passwordHash}}
	cfg.Set(&next)
	p.enter("host drain host-a --no-wait\r")
	p.expect("the account alice was changed or removed")
	logIn("alice", "password is wrong")
	logIn("bob", "You act as VIEWER")
}
