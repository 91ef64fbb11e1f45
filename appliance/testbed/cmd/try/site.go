package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/testbed/refsite"
)

// referenceSite is the site that the menu operates.
type referenceSite struct {
	*refsite.Site
	ctx   context.Context
	pages map[string]string // the address of each host's web page outside the namespaces
}

// Time limits. They only end a command or a start that is stuck.
const (
	startTimeout   = 10 * time.Minute
	commandTimeout = 20 * time.Second
)

// start installs the site, and waits until all guests run and the bay is protected.
func (s *referenceSite) start(logf func(string, ...any)) error {
	ctx, cancel := context.WithTimeout(s.ctx, startTimeout)
	defer cancel()
	go func() {
		for clock.Pause(ctx, 10*time.Second); ctx.Err() == nil; clock.Pause(ctx, 10*time.Second) {
			logf("still starting; %d of %d guests are up", len(refsite.Guests)-len(s.silent()), len(refsite.Guests))
		}
	}()
	o := refsite.Operator{
		Do: func(args ...string) error {
			logf("$ bumpless %s", strings.Join(args, " "))
			_, err := s.Output(ctx, refsite.HostA, args...)
			return err
		},
		Await: func(what string, interval time.Duration, check func() error) (last error) {
			logf("waiting for %s", what)
			for ; ctx.Err() == nil; clock.Pause(ctx, interval) {
				if err := check(); err == nil {
					return nil
				} else if ctx.Err() == nil {
					last = err
				}
			}
			return fmt.Errorf("wait for %s: %w", what, errors.Join(ctx.Err(), last))
		},
	}
	logf("installing the hosts")
	if err := s.Start(ctx, o); err != nil {
		return err
	}
	if err := s.AddGuests(ctx, refsite.HostA, o.Do); err != nil {
		return err
	}
	if err := o.Await("the guests to boot under emulation", 200*time.Millisecond, func() error {
		if silent := s.silent(); len(silent) > 0 {
			return fmt.Errorf("no frames from %s", strings.Join(silent, ", "))
		}
		return nil
	}); err != nil {
		return err
	}
	return s.AwaitHealthy(ctx, o, "the bay to be protected")
}

// silent returns the guests that do not publish.
func (s *referenceSite) silent() []string {
	return slices.DeleteFunc(slices.Clone(refsite.Guests), func(g string) bool { return s.publisher(g) != "" })
}

// logTails returns the end of each host's log, because the logs disappear with the site.
func (s *referenceSite) logTails() string {
	var text strings.Builder
	for _, host := range refsite.Hosts {
		if log, err := os.ReadFile(s.Log(host)); err == nil { // the host may never have started
			lines := slices.Collect(strings.Lines(string(log)))
			fmt.Fprintf(&text, "The log of %s ends with:\n%s", host, strings.Join(lines[max(0, len(lines)-10):], ""))
		}
	}
	return text.String()
}

func (s *referenceSite) setCable(host, network string, plugged bool) error {
	if plugged {
		return s.Bed.Heal(host, network)
	}
	return s.Bed.Cut(host, network)
}

func (s *referenceSite) injectFault() string { return s.InjectFault(s.ctx).Answers }

// silence is longer than the budget, so that a move does not make a guest silent.
const silence = 2 * budget

func (s *referenceSite) publisher(guest string) string {
	if last, ok := s.Bus.Last(s.Guest(guest).Settings.GocbRef); ok && time.Since(last.At) < silence {
		return last.Source
	}
	return ""
}

func (s *referenceSite) webLink(host string) (api.WebLink, error) {
	ctx, cancel := context.WithTimeout(s.ctx, commandTimeout)
	defer cancel()
	web, err := s.WebLink(ctx, host)
	if err != nil {
		return web, err
	}
	link, err := url.Parse(web.Link)
	if err != nil {
		return web, err
	}
	link.Host = s.pages[host]
	web.Link = link.String()
	return web, nil
}

func (s *referenceSite) status(via string) (string, error) {
	ctx, cancel := context.WithTimeout(s.ctx, commandTimeout)
	defer cancel()
	out, err := s.Output(ctx, via, "status")
	return string(out), err
}

// maxLogBytes limits each host's log, which is in memory.
const maxLogBytes = 4 << 20

func (s *referenceSite) forget() error {
	s.Bus.Forget(time.Now().Add(-10 * time.Second))
	errs := []error{s.Centre.Forget()}
	for _, host := range refsite.Hosts {
		info, err := os.Stat(s.Log(host))
		if err == nil && info.Size() > maxLogBytes {
			err = os.Truncate(s.Log(host), 0)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// invite returns the laptop's command that connects to the host via.
func (s *referenceSite) invite(via string) invitation {
	cmd := s.Command(s.ctx, via)
	inherited := os.Environ()
	env := slices.DeleteFunc(cmd.Env, func(v string) bool { return slices.Contains(inherited, v) })
	return invitation{Args: cmd.Args, Env: env, Dir: s.Dir}
}
