package console

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/config"
)

// Login authenticates users before a serial port accepts their commands. One Login serves all sessions on the port, so
// unplugging the cable does not reset the count of failed attempts.
type Login struct {
	config *config.Live
	host   string
	idle   time.Duration // a session ends after this long without a command; 0 means never
	log    *slog.Logger
	daemon api.Conn

	tries tries
}

// NewLogin returns the Login for a host's port. It returns nil if the configuration has no users; the port then needs
// no authentication. A locked port is reported to daemon, which raises an alarm.
func NewLogin(cfg *config.Live, host string, daemon api.Conn, log *slog.Logger) *Login {
	if len(cfg.Current().Users) == 0 {
		return nil
	}
	idle := time.Duration(cfg.Host(host).Console.LogoutS) * time.Second
	return &Login{config: cfg, host: host, idle: idle, log: log, daemon: daemon}
}

// reportLockout raises the alarm login.locked. It waits only briefly, because the daemon may be down.
func (l *Login) reportLockout() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	if _, err := api.ReportLockout.Call(ctx, l.daemon, api.Lockout{WrongPasswords: l.tries.wrong}); err != nil {
		l.log.Warn("serial console: cannot raise the alarm for the locked port", "error", err)
	}
}

// tries counts consecutive wrong passwords at one port. The port is the access of last resort, so it is locked only for
// minutes, never permanently.
type tries struct {
	wrong int
	until time.Time // the port is locked until this time
}

const (
	freeTries   = 5
	firstLock   = time.Minute
	longestLock = 15 * time.Minute
)

// failed returns t with one more failure. From freeTries on, each failure doubles the lock time, up to longestLock.
func (t tries) failed(now time.Time) tries {
	t.wrong++
	if t.wrong >= freeTries {
		t.until = now.Add(min(firstLock<<min(t.wrong-freeTries, 10), longestLock))
	}
	return t
}

func (t tries) locked(now time.Time) time.Duration { return max(0, t.until.Sub(now)) }

// entry is the state of a login in progress.
type entry struct {
	name  string       // "" until the user has typed it
	found *config.User // set once the password is verified
}

// needsLogin reports whether the port requires a login and no user is logged in.
func (s *session) needsLogin() bool { return s.login != nil && s.user.Name == "" }

func (s *session) promptLogin() {
	if s.entry.name == "" {
		s.printf("%s login: ", s.login.host)
		return
	}
	s.edit.hidden = true
	s.printf("Password: ")
}

// identify handles one line of the login dialogue: first the name, then the password. The up arrow cannot recall these
// lines.
func (s *session) identify(ctx context.Context, line string, err error) {
	name := s.entry.name
	s.entry, s.edit.hidden, s.edit.before = entry{}, false, ""
	switch locked := s.login.tries.locked(time.Now()); {
	case err != nil:
		s.printf("%s\n", err)
	case line == "" && name == "":
	case locked > 0:
		s.printf("Too many wrong passwords. This port is locked for another %v.\n", locked.Round(time.Second))
	case name == "":
		s.entry.name = line
	default:
		s.begin(ctx, func(_ context.Context, out io.Writer) int { return s.check(out, name, line) })
		return
	}
	s.prompt()
}

// check verifies a password and returns an exit status. Hashing is slow, so it runs in the background like a command.
func (s *session) check(out io.Writer, name, password string) int {
	l := s.login
	who, ok := l.config.Current().LogIn(name, password)
	if !ok {
		l.tries = l.tries.failed(time.Now())
		l.log.Warn("serial console: login failed", "name", name, "in_a_row", l.tries.wrong, "locked_for",
			l.tries.locked(time.Now()).Round(time.Second))
		if l.tries.wrong >= freeTries {
			l.reportLockout()
		}
		fmt.Fprintln(out, "The name or the password is wrong.")
		return commands.Misused
	}
	l.tries = tries{}
	l.log.Info("serial console: user logged in", "name", who.Name, "role", who.Role)
	s.entry.found = &who
	return commands.Done
}

// admit starts the session of the user whose password has just been verified, if there is one.
func (s *session) admit() {
	if s.entry.found == nil {
		return
	}
	who := *s.entry.found
	s.entry, s.user = entry{}, who
	s.offer = s.offers(who)
	s.printf("\n%s\n", s.greeting)
}

// idleCheck logs an idle user out and interrupts the running command; a request that the daemon has accepted continues.
// It returns the time until the next check.
func (s *session) idleCheck(now time.Time) time.Duration {
	if s.login == nil || s.login.idle == 0 {
		return time.Hour // there is no idle timeout
	}
	if s.needsLogin() {
		return s.login.idle
	}
	since := s.active
	if s.stop != nil {
		since = s.began
	}
	if left := s.login.idle - now.Sub(since); left > 0 {
		return left
	}
	s.printf("\nLogged out: no command for %v.\n", s.login.idle)
	if s.stop != nil {
		s.expired = true
		s.stop()
		return s.login.idle
	}
	s.reset()
	return s.login.idle
}
