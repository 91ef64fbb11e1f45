package console

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"time"

	"bumpless/appliance/cli/commands"
	"bumpless/appliance/config"
)

// Login lets people say who they are before a port takes their commands. It outlives the
// sessions of its port: who unplugs the cable gets no new tries.
type Login struct {
	config *config.Live
	host   string
	idle   time.Duration // without a command ends a session; 0: none does
	log    *slog.Logger

	tries tries
}

// NewLogin for a host's port; nil where the site has no people: whoever sits there is
// taken for granted.
func NewLogin(cfg *config.Live, host string, log *slog.Logger) *Login {
	if len(cfg.Current().Users) == 0 {
		return nil
	}
	return &Login{config: cfg, host: host, idle: time.Duration(cfg.Host(host).Console.LogoutS) * time.Second, log: log}
}

// tries are the wrong passwords in a row at one port. The port is the last way in, so
// that it is locked for minutes and never for good.
type tries struct {
	wrong int
	until time.Time // locked
}

const (
	freeTries   = 5
	firstLock   = time.Minute
	longestLock = 15 * time.Minute
)

// failed once more. Each one behind freeTries locks the port for twice as long.
func (t tries) failed(now time.Time) tries {
	t.wrong++
	if t.wrong >= freeTries {
		t.until = now.Add(min(firstLock<<min(t.wrong-freeTries, 10), longestLock))
	}
	return t
}

func (t tries) locked(now time.Time) time.Duration { return max(0, t.until.Sub(now)) }

// entry is somebody who is about to log in.
type entry struct {
	name  string       // "" until it is said
	found *config.User // once the password was right
}

// outside: nobody has logged in, and the port wants it.
func (s *session) outside() bool { return s.login != nil && s.user.Name == "" }

func (s *session) askWho() {
	if s.entry.name == "" {
		s.say("%s login: ", s.login.host)
		return
	}
	s.edit.hidden = true
	s.say("Password: ")
}

// identify takes a name, then a password. No line of it can be recalled.
func (s *session) identify(ctx context.Context, line string, err error) {
	name := s.entry.name
	s.entry, s.edit.hidden, s.edit.before = entry{}, false, ""
	switch locked := s.login.tries.locked(time.Now()); {
	case err != nil:
		s.say("%s\n", err)
	case line == "" && name == "":
	case locked > 0:
		s.say("This port takes no password for another %v: too many were wrong.\n", locked.Round(time.Second))
	case name == "":
		s.entry.name = line
	default:
		s.begin(ctx, func(_ context.Context, out io.Writer) int { return s.check(out, name, line) })
		return
	}
	s.prompt()
}

// check a password. It takes a moment, so that the session goes on meanwhile.
func (s *session) check(out io.Writer, name, password string) int {
	l := s.login
	who, ok := l.config.Current().LogIn(name, password)
	if !ok {
		l.tries = l.tries.failed(time.Now())
		l.log.Warn("serial console: a log-in failed", "name", name, "in_a_row", l.tries.wrong, "locked_for", l.tries.locked(time.Now()).Round(time.Second))
		fmt.Fprintln(out, "The name or the password is wrong.")
		return commands.Misused
	}
	l.tries = tries{}
	l.log.Info("serial console: somebody has logged in", "name", who.Name, "role", who.Role)
	s.entry.found = &who
	return commands.Done
}

// admit who has just logged in.
func (s *session) admit() {
	if s.entry.found == nil {
		return
	}
	who := *s.entry.found
	s.entry, s.user = entry{}, who
	s.offer = s.offers(who)
	s.say("\n%s\n", s.greeting)
}

// idleCheck ends the session of somebody who went away, with the command that is
// followed: an order stands. It returns when to look again.
func (s *session) idleCheck(now time.Time) time.Duration {
	if s.login == nil || s.login.idle == 0 {
		return time.Hour // nothing to look for
	}
	if s.outside() {
		return s.login.idle
	}
	since := s.active
	if s.stop != nil {
		since = s.began
	}
	if left := s.login.idle - now.Sub(since); left > 0 {
		return left
	}
	s.say("\nLogged out: no command for %v.\n", s.login.idle)
	if s.stop != nil {
		s.expired = true
		s.stop()
		return s.login.idle
	}
	s.reset()
	return s.login.idle
}
