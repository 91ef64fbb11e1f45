package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/testbed/observer"
	"bumpless/appliance/testbed/refsite"
	"bumpless/appliance/testbed/station"
)

// story is one run through the steps.
type story struct {
	ctx     context.Context
	site    *refsite.Site
	options options
	began   time.Time
	// via is the host that the engineer's laptop connects to.
	via string
	// allowed is what the current step may do to the guests.
	allowed allowance
	steps   []StepResult
	wipe    wipe            // zero until the step restore has wiped the hosts
	setup   *Setup          // nil until the step commission has its report
	records int             // number of signed records that were checked
	pages   []*station.Page // the logins of the step load

	injecting sync.Mutex // held during a fault

	mu      sync.Mutex // guards the fields below
	out     io.Writer
	printed time.Time // when the last line was printed
	faults  []period
}

func newStory(ctx context.Context, site *refsite.Site, o options, out io.Writer) *story {
	return &story{ctx: ctx, site: site, options: o, out: out, began: site.Clock.Now(), via: refsite.HostA}
}

// runSteps runs the steps, and stops at the first step that fails.
func (s *story) runSteps(steps []step) error {
	for i, st := range steps {
		s.print("")
		s.print(fmt.Sprintf("== %d of %d: %s", i+1, len(steps), st.title))
		s.allowed = allowance{}
		began := s.now()
		err := st.run(s)
		if err == nil && !st.readOnly {
			err = s.settle()
		}
		during := period{began, s.now()}
		err = errors.Join(err, s.site.Bus.Err(), s.capture().check(during, s.allowed))
		s.steps = append(s.steps, StepResult{
			Name: st.name, Title: st.title, AtS: s.seconds(began), TookS: during.length().Seconds(), Passed: err == nil,
		})
		if err != nil {
			s.diagnose()
			return fmt.Errorf("step %s: %w", st.name, err)
		}
	}
	return nil
}

// diagnose prints the site's own status after a failure.
func (s *story) diagnose() {
	s.logf("the step has failed; the site reports:")
	for _, command := range []string{"status", "history"} {
		if err := s.do(command); err != nil {
			s.logf("%v", err)
		}
	}
}

// now returns the time that the site sees. All times and durations of the story are on that clock.
func (s *story) now() time.Time { return s.site.Clock.Now() }

func (s *story) sleep(d time.Duration) { clock.Pause(s.ctx, s.site.Clock.Real(d)) }

func (s *story) seconds(t time.Time) float64 { return t.Sub(s.began).Seconds() }

func (s *story) print(line string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.printed = s.now()
	fmt.Fprintln(s.out, line)
}

// logf prints a line with the time since the start.
func (s *story) logf(format string, args ...any) {
	s.print(fmt.Sprintf("%6.1f s  %s", s.seconds(s.now()), fmt.Sprintf(format, args...)))
}

// commandOutput prints a command's output line by line, indented.
type commandOutput struct {
	story   *story
	pending []byte
}

func (c *commandOutput) Write(b []byte) (int, error) {
	c.pending = append(c.pending, b...)
	for {
		line, rest, complete := bytes.Cut(c.pending, []byte("\n"))
		if !complete {
			return len(b), nil
		}
		c.story.print(strings.TrimRight("          | "+string(line), " "))
		c.pending = rest
	}
}

// Time limits. They only end a run that is stuck; check.go has the limits that count.
const (
	commandTimeout = 6 * time.Minute
	waitTimeout    = 2 * time.Minute
)

// do runs a bumpless command on the laptop, and prints it with its output.
func (s *story) do(args ...string) error {
	s.logf("$ bumpless %s", strings.Join(args, " "))
	ctx, cancel := context.WithTimeout(s.ctx, s.site.Clock.Real(commandTimeout))
	defer cancel()
	cmd := s.site.Command(ctx, s.via, args...)
	out := &commandOutput{story: s}
	cmd.Stdout, cmd.Stderr = out, out
	defer s.every(time.Second, s.reminder("the command to finish"))()
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("bumpless %s: %w", strings.Join(args, " "), errors.Join(err, ctx.Err()))
	}
	return nil
}

// exitRefused is the exit status of a request that the site refuses.
const exitRefused = 3

// refused runs a command that the site must refuse.
func (s *story) refused(args ...string) error {
	err := s.do(args...)
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) && exit.ExitCode() == exitRefused {
		return nil
	}
	return fmt.Errorf("bumpless %s = %v; want a refusal", strings.Join(args, " "), err)
}

// quietly runs a bumpless command on the laptop and returns its output.
func (s *story) quietly(args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(s.ctx, s.site.Clock.Real(commandTimeout))
	defer cancel()
	return s.site.Output(ctx, s.via, args...)
}

// every calls f at the given interval until stop is called. stop waits for a call in progress.
func (s *story) every(interval time.Duration, f func()) (stop func()) {
	ctx, cancel := context.WithCancel(s.ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for tick := time.Tick(s.site.Clock.Real(interval)); ; f() {
			select {
			case <-ctx.Done():
				return
			case <-tick:
			}
		}
	})
	return func() { cancel(); running.Wait() }
}

// maxQuiet is the longest time without a printed line.
const maxQuiet = 8 * time.Second

// reminder returns a function that explains the current wait if nothing has been printed for a while.
func (s *story) reminder(what string) func() {
	began := s.now()
	return func() {
		s.mu.Lock()
		quiet := s.now().Sub(s.printed)
		s.mu.Unlock()
		if quiet > maxQuiet {
			s.logf("waiting for %s (%.0f s so far)", what, s.now().Sub(began).Seconds())
		}
	}
}

// await calls check at the given interval until it returns nil. After waitTimeout it returns check's last error.
func (s *story) await(what string, interval time.Duration, check func() error) error {
	defer s.every(time.Second, s.reminder(what))()
	for end := s.now().Add(waitTimeout); ; s.sleep(interval) {
		err := check()
		switch {
		case err == nil:
			return nil
		case s.ctx.Err() != nil:
			return s.ctx.Err()
		case s.now().After(end):
			return fmt.Errorf("waited %v for %s: %w", waitTimeout, what, err)
		}
	}
}

// status returns the output of `bumpless status --json`.
func (s *story) status() (api.Status, error) { return s.site.Status(s.ctx, s.via) }

// awaitStatus waits until check accepts the site's status.
func (s *story) awaitStatus(what string, check func(api.Status) error) error {
	return s.await(what, 400*time.Millisecond, func() error {
		status, err := s.status()
		if err != nil {
			return err
		}
		return check(status)
	})
}

// awaitAlarm waits until the site has the alarm, and prints it with the time since the cause.
func (s *story) awaitAlarm(cause time.Time, id api.AlarmKind) error {
	return s.awaitStatus("the alarm "+fmt.Sprint(id), func(status api.Status) error {
		for _, a := range status.Alarms {
			if a.Is(id) {
				s.logf("alarm %s after %.1f s: %s", a.ID, s.now().Sub(cause).Seconds(), a.Text)
				return nil
			}
		}
		return fmt.Errorf("the alarms are %+v", status.Alarms)
	})
}

// last returns the guest's latest report on the station bus.
func (s *story) last(guest string) observer.Sighting {
	x, _ := s.site.Bus.Last(s.site.Guest(guest).Settings.GocbRef)
	return x
}

// hostOf returns the host from which the guest last published.
func (s *story) hostOf(guest string) string { return s.last(guest).Source }

// guestsOn returns the guests that last published from the host.
func (s *story) guestsOn(host string, guests []string) []string {
	return slices.DeleteFunc(slices.Clone(guests), func(g string) bool { return s.hostOf(g) != host })
}

// awaitBus waits for a new report of the guest that ok accepts.
func (s *story) awaitBus(what, guest string, ok func(observer.Sighting) bool) error {
	from := s.now()
	return s.await(what, 20*time.Millisecond, func() error {
		if x := s.last(guest); x.At.Before(from) || !ok(x) {
			return fmt.Errorf("its last frame was %+v", x)
		}
		return nil
	})
}

// awaitOn waits until the guests publish from the host.
func (s *story) awaitOn(host string, guests ...string) error {
	for _, guest := range guests {
		there := func(x observer.Sighting) bool { return x.Source == host }
		if err := s.awaitBus(guest+" to publish from "+host, guest, there); err != nil {
			return err
		}
	}
	return nil
}

// awaitBoot waits until the guest publishes from a boot that began after cause.
func (s *story) awaitBoot(guest string, cause time.Time) error {
	var old uint32
	if before := s.site.Bus.Between(s.site.Guest(guest).Settings.GocbRef, cause, cause); len(before) > 0 {
		old = before[0].Report.BootID
	}
	err := s.awaitBus(guest+" to boot", guest, func(x observer.Sighting) bool { return x.Report.BootID != old })
	if err != nil {
		return err
	}
	seen := s.site.Bus.Between(s.site.Guest(guest).Settings.GocbRef, cause, s.now())
	first := seen[slices.IndexFunc(seen, func(x observer.Sighting) bool { return x.Report.BootID != old })]
	s.logf("%s has booted and publishes from %s, after %.1f s", guest, first.Source, first.At.Sub(cause).Seconds())
	return nil
}

// other returns the other server.
func other(server string) string {
	if server == refsite.HostA {
		return refsite.HostB
	}
	return refsite.HostA
}

// inSequence calls the functions until one fails.
func inSequence(list ...func() error) error {
	for _, f := range list {
		if err := f(); err != nil {
			return err
		}
	}
	return nil
}
