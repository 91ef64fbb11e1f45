package accounts

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
)

// passwordHash is the hash of password, with few rounds to keep the tests fast.
const (
	password     = "correct horse"
	passwordHash = "pbkdf2-sha256:1000:MDEyMzQ1Njc4OWFiY2RlZg:cBg8D2DungRB9k76szThf5ehfyBz991ay6PT8Srwk4M"
)

// host is a daemon that handles only logins.
type host struct {
	t      *testing.T
	config *config.Live
	conn   api.Conn
	log    strings.Builder
	locked []string
}

func newHost(t *testing.T, stateDir string) *host {
	h := &host{t: t, config: config.NewLive(config.Site{StateDir: stateDir, Users: []config.User{
		{Name: "alice", Role: api.Engineer, Password: passwordHash},
		{Name: "vic", Role: api.Viewer, Password: passwordHash},
	}})}
	log := slog.New(slog.NewTextHandler(&h.log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	mux := api.NewMux(log)
	mux.SetConfig(h.config)
	New(h.config, log, func(account string, wrong int) {
		h.locked = append(h.locked, fmt.Sprint(account, " ", wrong))
	}).Register(mux)
	h.conn = mux.As(api.Anonymous)
	return h
}

func (h *host) logIn(name, password string) bool {
	h.t.Helper()
	user, err := api.LogIn.Call(h.t.Context(), h.conn, api.Credentials{Name: name, Password: password})
	if err == nil && user.Name != name || err != nil && err != error(errRefused) {
		h.t.Fatalf("login of %s = %+v, %v; want that user, or the one refusal", name, user, err)
	}
	return err == nil
}

func (h *host) guess(times int) {
	for range times {
		h.logIn("alice", "a guess")
	}
}

// A VIEWER guesses an ENGINEER's password four times, logs in to the VIEWER account to reset the count, and repeats.
func TestOnesOwnPasswordGivesNoNewTriesAtAnothers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t, t.TempDir())
		for range 2 {
			h.guess(freeTries - 1)
			if !h.logIn("vic", password) {
				t.Error("vic cannot log in; want only alice locked")
			}
		}
		if h.logIn("alice", password) || !slices.Equal(h.locked, []string{"alice 5"}) {
			t.Errorf("after 8 wrong passwords, the locks are %q; want alice locked once", h.locked)
		}
		time.Sleep(firstLock)
		if !h.logIn("alice", password) {
			t.Errorf("alice cannot log in after %v", firstLock)
		}
		h.guess(freeTries - 1)
		if !h.logIn("alice", password) {
			t.Error("a login has not reset the count")
		}
	})
}

func TestTheCountSurvivesARestartAndIsSharedWithTheConsole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		daemon, console := newHost(t, dir), newHost(t, dir)
		daemon.guess(2)
		console.guess(2)
		daemon.guess(1)
		restarted := newHost(t, dir)
		if restarted.logIn("alice", password) {
			t.Error("alice can log in after 5 wrong passwords and a restart")
		}
		hash, err := config.HashPassword("a new password")
		if err != nil {
			t.Fatal(err)
		}
		restarted.config.Set(&config.Snapshot{Site: config.Site{Users: []config.User{{Name: "alice", Password: hash}}}})
		if !restarted.logIn("alice", "a new password") {
			t.Error("a new password has not ended the lock")
		}
	})
}

func TestAnUnusableFileNeitherPreventsALoginNorALock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		damaged := t.TempDir()
		if err := os.WriteFile(filepath.Join(damaged, countsFile), []byte("{"), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, dir := range []string{damaged, filepath.Join(damaged, "missing")} {
			h := newHost(t, dir)
			h.guess(freeTries)
			if h.logIn("alice", password) || !h.logIn("vic", password) || !strings.Contains(h.log.String(), "ERROR") {
				t.Errorf("with %s: want alice locked, vic logged in and an error in the log:\n%s", dir, &h.log)
			}
		}
	})
}

// A user may type the password at the name prompt by mistake. It must not be logged, because every role can read the
// log on an appliance.
func TestAPasswordThatIsTypedForTheNameIsNotLogged(t *testing.T) {
	dir := t.TempDir()
	h := newHost(t, dir)
	h.logIn(password, "alice")
	h.logIn("alice", password)
	h.logIn("vic", password+"!")
	saved, err := os.ReadFile(filepath.Join(dir, countsFile))
	if text := h.log.String() + string(saved); err != nil || strings.Contains(text, password) {
		t.Errorf("the log and the file have %s, %v; want no password", text, err)
	}
	for _, want := range []string{`refused" endpoint=user/login effect=login caller=(unknown)`,
		`done" endpoint=user/login effect=login caller=alice`, `refused" endpoint=user/login effect=login caller=vic`} {
		if !strings.Contains(h.log.String(), want) {
			t.Errorf("the log lacks %s:\n%s", want, &h.log)
		}
	}
}

func TestLockTimeGrowsUpToLimit(t *testing.T) {
	now, got := time.Unix(1e9, 0), tries{}
	for i := range 100 {
		last, admitted := got.lock(), false
		if _, early := got.attempt(now.Add(last - time.Millisecond)); early && last > 0 {
			t.Fatalf("attempt %d was admitted during a lock of %v", i+1, last)
		}
		now = now.Add(last)
		got, admitted = got.attempt(now)
		if lock := got.lock(); !admitted || (lock > 0) != (i+1 >= freeTries) || lock < last || lock > longestLock {
			t.Fatalf("attempt %d: admitted = %v, lock %v; want at least %v and at most %v", i+1, admitted, lock, last,
				longestLock)
		}
	}
	setBack := now.AddDate(-10, 0, 0)
	got, early := got.attempt(setBack)
	if _, admitted := got.attempt(setBack.Add(longestLock)); early || !admitted {
		t.Errorf("after the clock was set back: admitted = %v at once and %v after the lock; want false, true", early,
			admitted)
	}
}

func FuzzLoginCounts(f *testing.F) {
	f.Add([]byte(`{"version":1,"accounts":{"alice 00":{"wrong":7,"last_ms":1}}}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		all, _ := parseCounts(bytes.NewReader(text)) // an error leaves no counts to check
		for _, count := range all {
			if lock := count.lock(); lock < 0 || lock > longestLock {
				t.Errorf("%+v: lock() = %v; want at most %v", count, lock, longestLock)
			}
		}
	})
}
