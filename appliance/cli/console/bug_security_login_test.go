//go:build knownbugs

package console

import (
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/config"
)

func loginOfTwo(log io.Writer) *session {
	site := config.Site{Users: []config.User{{Name: "alice", Role: "ENGINEER", Password: alices}, {Name: "vic", Role: "VIEWER", Password: alices}}}
	return &session{entrance: entrance{login: NewLogin(config.NewLive(site), "host-a", slog.New(slog.NewTextHandler(log, nil)))}}
}

// A VIEWER guesses four times at an ENGINEER's password, logs in as himself, and goes on.
func TestOnesOwnPasswordGivesNoNewTriesAtAnothers(t *testing.T) {
	s, guesses := loginOfTwo(io.Discard), 0
	for guesses < 200 && s.login.tries.locked(time.Now()) == 0 {
		s.check(io.Discard, "alice", "a guess")
		if guesses++; guesses%(freeTries-1) == 0 {
			s.check(io.Discard, "vic", "correct horse")
		}
	}
	if guesses > 2*freeTries {
		t.Errorf("%d wrong passwords for alice, and no lock", guesses)
	}
}

// Who is a prompt ahead types the password for the name. Each role may say `log` at an appliance.
func TestAPasswordThatIsTypedForTheNameIsNotLogged(t *testing.T) {
	var log strings.Builder
	loginOfTwo(&log).check(io.Discard, "correct horse", "alice")
	if strings.Contains(log.String(), "correct horse") {
		t.Errorf("the log has %s", &log)
	}
}
