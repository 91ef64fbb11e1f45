package console

import (
	"context"
	"fmt"
	"io"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/cli/commands"
	"bumpless/appliance/config"
)

// Login makes users log in before a serial port accepts their commands.
type Login struct {
	config *config.Live
	host   string
	idle   time.Duration // a session ends after this long without a command; 0 means never
	logIn  LogIn
}

// LogIn sends api.LogIn. The console neither checks nor counts passwords itself.
type LogIn func(context.Context, api.Credentials) (api.Caller, error)

// NewLogin returns the Login for a host's port. It returns nil if the configuration has no users; the port then needs
// no authentication.
func NewLogin(cfg *config.Live, host string, logIn LogIn) *Login {
	if len(cfg.Current().Users) == 0 {
		return nil
	}
	idle := time.Duration(cfg.Current().Access.IdleTimeoutS) * time.Second
	return &Login{config: cfg, host: host, idle: idle, logIn: logIn}
}

// entry is the state of a login in progress.
type entry struct {
	name  string       // "" until the user has typed it
	found *config.User // set once the password is verified
}

// needsLogin reports whether the port requires a login and no user is logged in.
func (s *session) needsLogin() bool { return s.login != nil && s.user.Name == "" }

func (s *session) promptLogin() {
	if s.entry.name == "" {
		// Repeat the notice, because a user who connects a terminal has not seen the earlier output.
		s.printf("%s%s login: ", s.login.config.Current().Access.NoticeText(), s.login.host)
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
	switch {
	case err != nil:
		s.printf("%s\n", err)
	case line == "" && name == "":
	case name == "":
		s.entry.name = line
	default:
		s.begin(ctx, func(ctx context.Context, out io.Writer) int { return s.check(ctx, out, name, line) })
		return
	}
	s.prompt()
}

// check verifies a password and returns an exit status. Hashing is slow, so it runs in the background like a command.
func (s *session) check(ctx context.Context, out io.Writer, name, password string) int {
	// Read the account first. If it changes during the check, the user's first command ends the session.
	who, _ := s.login.config.Current().User(name)
	user, err := s.login.logIn(ctx, api.Credentials{Name: name, Password: password})
	if err != nil {
		fmt.Fprintln(out, err)
		return commands.Misused
	}
	who.Name, who.Role = user.Name, user.Role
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
