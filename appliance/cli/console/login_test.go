package console

import (
	"context"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api/apitest"
	"bumpless/appliance/config"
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
		Site: "north",
		Users: []config.User{
			{Name: "alice", Role: "OPERATOR", Password: passwordHash},
			{Name: "vic", Role: "VIEWER", Password: passwordHash},
		},
	}
	log := slog.New(slog.NewTextHandler(io.Discard, nil))
	site.Hosts = []config.Host{{Name: "host-a", Console: config.Console{LogoutS: logoutS}}}
	login := NewLogin(config.NewLive(site), "host-a", f.Conn(), log)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		Serve(ctx, p.device, 115200, Identity{Site: "north", Host: "host-a", Role: "ENGINEER", Login: login}, f.Mux(),
			log)
	}()
	t.Cleanup(func() { cancel(); <-done })
	return p, login.config
}

func TestLoginSetsUsersRole(t *testing.T) {
	f := &apitest.Daemon{Plays: apitest.Drained()}
	p := newLogin(t, f, 600)
	p.expect("host-a login: ")
	p.enter("guests\r\r") // read as a name, not as a command
	p.expect("wrong.")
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
	p.enter("drain host-a\r")
	if got := p.expect(prompt); !strings.Contains(got, "refused: vic@host-a has the role VIEWER") {
		t.Errorf("drain = %q; want a refusal by name and role", got)
	}
	p.enter("exit\r")
	p.expect("host-a login: ")
	p.enter("alice\r")
	p.expect("Password: ")
	p.enter("correct horse\r")
	p.expect(prompt)
	p.enter("drain host-a --no-wait\r")
	p.expect(prompt)
	if want := `drain OPERATOR{"host":"host-a"}`; f.Last() != want {
		t.Errorf("asked %q; want %q", f.Last(), want)
	}
}

func TestWrongPasswordsLockThePortForAWhile(t *testing.T) {
	f := &apitest.Daemon{}
	p := newLogin(t, f, 600)
	for range freeTries {
		p.expect("login: ")
		p.enter("alice\r")
		p.expect("Password: ")
		p.enter("wrong\r")
		p.expect("The name or the password is wrong.")
	}
	p.expect("login: ")
	p.enter("alice\r")
	p.expect("This port is locked for another 1m0s")
	if got, want := f.Last(), `lockout {"wrong_passwords":5}`; got != want {
		t.Errorf("the daemon's last request = %s; want %s", got, want)
	}
}

func TestLockTimeGrowsUpToLimit(t *testing.T) {
	now, last := time.Unix(0, 0), time.Duration(0)
	var got tries
	for i := range 100 {
		got = got.failed(now)
		locked := got.locked(now)
		if want := i+1 >= freeTries; (locked > 0) != want || locked < last || locked > longestLock {
			t.Fatalf("lock time after %d wrong passwords = %v; want at least %v and at most %v", i+1, locked, last,
				longestLock)
		}
		last = locked
	}
	if left := got.locked(now.Add(longestLock)); left != 0 {
		t.Errorf("locked after %v = %v; want 0", longestLock, left)
	}
}

func TestIdleUserIsLoggedOut(t *testing.T) {
	p := newLogin(t, &apitest.Daemon{Plays: apitest.Drained()[:4], Hold: true}, 1)
	for _, command := range []string{"", "drain host-a\r"} {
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
	p.enter("drain host-a --no-wait\r")
	p.expect("the account alice was changed or removed")
	logIn("alice", "wrong.")
	logIn("bob", "You act as VIEWER")
}
