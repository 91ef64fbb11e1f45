//go:build knownbugs

package console

import (
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api/apitest"
	"bumpless/appliance/config"
)

func loginOfTwo(log io.Writer) *session {
	site := config.Site{
		Users: []config.User{
			{Name: "alice", Role: "ENGINEER", Password: passwordHash},
			{Name: "vic", Role: "VIEWER", Password: passwordHash},
		},
	}
	return &session{
		portSettings: portSettings{
			login: NewLogin(config.NewLive(site), "host-a", new(apitest.Daemon).Conn(),
				slog.New(slog.NewTextHandler(log, nil))),
		},
	}
}

// A VIEWER guesses an ENGINEER's password four times, logs in to the VIEWER account to reset the count, and repeats.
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

// A user may type the password at the name prompt by mistake. It must not be logged, because every role can read the
// log on an appliance.
func TestAPasswordThatIsTypedForTheNameIsNotLogged(t *testing.T) {
	var log strings.Builder
	loginOfTwo(&log).check(io.Discard, "correct horse", "alice")
	if strings.Contains(log.String(), "correct horse") {
		t.Errorf("the log has %s", &log)
	}
}
