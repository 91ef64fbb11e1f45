package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"bumpless/appliance/testbed"
	"bumpless/appliance/testbed/rows"
	"bumpless/ha/plan"
)

// The phases of a round in which a fault can begin.
const (
	warming    = "warming"    // the first copy is in progress
	warm       = "warm"       // the standby is warm
	switchover = "switchover" // the source is about to stop the guest, or has stopped it
)

// outage is how long a fault lasts that does not end by itself.
const outage = time.Second

// fault is something that goes wrong while the guest runs on the server from. inject returns when the fault is over.
type fault struct {
	name   string
	inject func(s *site, from string) error
	// beforeStop is true if the fault must precede the guest's stop. After the handover it would kill the guest, or leave
	// the move in doubt, which the budget does not cover.
	beforeStop bool
}

var faults = []fault{
	{name: "kill-source-process", inject: func(s *site, from string) error {
		return s.signal(syscall.SIGKILL, isMigrator(source), from)
	}},
	{name: "kill-destination-process", inject: func(s *site, from string) error {
		return s.signal(syscall.SIGKILL, isMigrator(destination), other(from))
	}},
	{name: "freeze-destination-process", inject: func(s *site, from string) error {
		defer s.signal(syscall.SIGCONT, isMigrator(destination), other(from)) // its daemon may have killed it
		return errors.Join(s.signal(syscall.SIGSTOP, isMigrator(destination), other(from)), sleep(s.ctx, outage))
	}},
	{name: "kill-standby-qemu", beforeStop: true, inject: func(s *site, from string) error {
		return s.signal(syscall.SIGKILL, isQEMU, other(from))
	}},
	{name: "kill-source-daemon", inject: func(s *site, from string) error { return s.restartDaemon(from) }},
	{name: "kill-destination-daemon", inject: func(s *site, from string) error { return s.restartDaemon(other(from)) }},
	{name: "cut-lan-a", inject: func(s *site, from string) error { return s.breakLAN(s.Bed.Cut, from, testbed.LANA) }},
	{name: "stall-lan-b", inject: func(s *site, from string) error {
		return s.breakLAN(s.Bed.Stall, other(from), testbed.LANB)
	}},
	{name: "power-cut-destination", beforeStop: true, inject: func(s *site, from string) error {
		return errors.Join(s.Bed.PowerCut(other(from)), s.PowerOn(other(from)))
	}},
}

// errNoTarget means that a fault came too late, because its process had exited.
var errNoTarget = errors.New("the fault's process does not exist")

func (s *site) signal(signal syscall.Signal, match func(process) bool, host string) error {
	err := errNoTarget
	for _, p := range s.processes(match, host) {
		if syscall.Kill(p.pid, signal) == nil {
			err = nil
		}
	}
	return err
}

func (s *site) restartDaemon(host string) error {
	return errors.Join(s.Bed.Host(host).KillDaemon(s.ctx), s.StartDaemon(host))
}

func (s *site) breakLAN(how func(host, lan string) error, host, lan string) error {
	return errors.Join(how(host, lan), sleep(s.ctx, outage), s.Bed.Heal(host, lan))
}

// trial is a fault in a phase. The zero value has no fault.
type trial struct {
	phase string
	fault
}

// Round is one line of faults.json.
type Round struct {
	N     int    `json:"n"`
	Phase string `json:"phase,omitempty"`
	Fault string `json:"fault,omitempty"`
	// Injected is false if the round has no fault, or if its fault came too late.
	Injected   bool     `json:"injected"`
	Outcome    string   `json:"outcome"`
	Reason     string   `json:"reason,omitempty"`
	StopMs     float64  `json:"stop_ms"`
	BlackoutMs float64  `json:"blackout_ms"` // the longest in the whole round
	TookS      float64  `json:"took_s"`
	Violations []string `json:"violations,omitempty"`
}

// campaign runs the rounds. A round waits for a warm standby and moves the guest. The observer on the station bus and
// the guest's own checks decide whether it has kept the guarantees.
func campaign(ctx context.Context, o options, dir string) error {
	var deck []trial
	for _, phase := range []string{warming, warm, switchover} {
		for _, f := range faults {
			if o.only.MatchString(phase + "/" + f.name) {
				deck = append(deck, trial{phase, f})
			}
		}
	}
	if len(deck) == 0 {
		return fmt.Errorf("-only %q selects no fault", o.only)
	}
	random := rand.New(rand.NewPCG(o.seed, 0))
	random.Shuffle(len(deck), func(i, j int) { deck[i], deck[j] = deck[j], deck[i] })
	results, err := rows.Open[Round](o.Out, "faults.json", false)
	if err != nil {
		return err
	}
	defer results.Close()
	s := newSite(ctx, o, kernelMiB)
	s.guest.Standby = "warm"
	s.guest.Settings.SvID, s.guest.Settings.VerifyPassMs = "", 500
	err = s.run(o, filepath.Join(dir, "faults"), func() error {
		s.checked = time.Now()
		for n := 1; n <= o.faults; n++ {
			var t trial
			if n%2 == 0 {
				t = deck[(n/2-1)%len(deck)]
			}
			r := Round{N: n, Phase: t.phase, Fault: t.name}
			if err := s.round(&r, t, time.Duration(random.IntN(40))*time.Millisecond, n == o.faults); err != nil {
				return fmt.Errorf("round %d (%s %s): %w", n, t.phase, t.name, err)
			}
			logf("%3d  %-10s %-26s %s, stop %.0f ms, blackout %.0f ms %s %s", n, r.Phase, r.Fault, r.Outcome, r.StopMs,
				r.BlackoutMs, r.Reason, strings.ToUpper(strings.Join(r.Violations, "; ")))
			if err := results.Add(r); err != nil {
				return err
			}
		}
		return nil
	})
	return errors.Join(err, summarize(results.Rows))
}

// round runs one round. A fault in the switchover begins delay after the source is allowed to stop the guest.
// To save time, the guest checks its memory after a move while the next round's standby warms up.
func (s *site) round(r *Round, t trial, delay time.Duration, last bool) (err error) {
	began, from, verified := time.Now(), s.at(), s.verifies()
	inject := func() error {
		err := t.inject(s, from)
		if r.Injected = err == nil; errors.Is(err, errNoTarget) {
			return nil
		}
		return err
	}
	if err := s.beforeMove(r, inject); err != nil {
		return err
	}
	if err := errors.Join(s.await("the guest to check itself", verified), s.await("a warm standby", s.warm)); err != nil {
		return err
	}
	over := func() error { return nil }
	if t.phase == switchover {
		if over, err = s.atStop(inject, t.beforeStop, delay); err != nil {
			return err
		}
	}
	standby := s.standbyID
	id, err := s.move()
	if err != nil {
		return errors.Join(err, over())
	}
	end, result, err := s.outcome(id)
	if err := errors.Join(err, over()); err != nil {
		return err
	}
	r.Outcome, r.Reason, r.StopMs = end.Outcome, end.Reason, result.StopMs
	moved := r.Outcome == string(plan.Moved)
	if moved {
		err = s.awaitOn(other(from))
	} else {
		// The site retries a move whose link broke. The guest's place is certain only when it has a standby again.
		err = s.await("a warm standby", s.warm)
	}
	if last {
		err = errors.Join(err, s.await("the guest to check itself", s.verifies()))
	}
	checked := time.Now()
	broken, blackout := s.violations(s.checked)
	s.checked = checked
	s.Observer.Forget(began)
	if id != standby {
		broken = append(broken, "the move did not use the standby")
	}
	if t.phase != switchover && !moved {
		broken = append(broken, "a move without a fault has failed")
	}
	r.Violations, r.BlackoutMs, r.TookS = broken, ms(blackout), time.Since(began).Seconds()
	return err
}

// beforeMove injects the round's fault if it precedes the move.
func (s *site) beforeMove(r *Round, inject func() error) (err error) {
	switch r.Phase {
	case warming:
		if err = s.awaitFirstCopy(); s.warm() == nil {
			r.Phase = warm // the copy was quicker than this program
		}
	case warm:
		err = s.await("a warm standby", s.warm)
	default:
		return nil
	}
	if err != nil {
		return err
	}
	// The status lags behind the fault by up to two reports of the migrator.
	reported := time.Now().Add(2 * time.Second)
	return errors.Join(inject(), sleep(s.ctx, time.Until(reported)))
}

// awaitFirstCopy waits until the standby that follows a move has received its first MiB.
func (s *site) awaitFirstCopy() error {
	from, before := s.at(), int64(0)
	return s.await("the first copy of a standby", func() error {
		sent, err := s.Bed.LinkBytes(from)
		if before == 0 || len(s.processes(isMigrator(destination), other(from))) == 0 {
			before = sent
		}
		if err == nil && sent-before < 1<<20 {
			err = errors.New("it has not begun")
		}
		return err
	})
}

// atStop arranges for inject to be called when the next move stops the guest. over waits for inject's result.
func (s *site) atStop(inject func() error, before bool, delay time.Duration) (over func() error, err error) {
	ctx, cancel := context.WithCancel(s.ctx)
	injected := make(chan error, 1)
	asked, err := s.BeforeStop(ctx, func() error {
		if before {
			go func() { injected <- inject() }()
			return sleep(s.ctx, 100*time.Millisecond) // for the fault to take effect
		}
		time.AfterFunc(delay, func() { injected <- inject() })
		return nil
	})
	if err != nil {
		cancel()
		return nil, err
	}
	return func() error {
		cancel()
		if err := <-asked; err != nil {
			return fmt.Errorf("the move has ended before its switchover: %w", err)
		}
		return <-injected
	}, nil
}

// summarize prints the totals, and returns an error if a round has violated a guarantee.
func summarize(rounds []Round) error {
	outcomes, injected, longest := map[string]int{}, 0, 0.0
	for _, r := range rounds {
		outcomes[r.Outcome]++
		longest = max(longest, r.BlackoutMs)
		if r.Injected {
			injected++
		}
	}
	fmt.Printf("\n%d moves, %d faults injected, outcomes %v, longest blackout %.0f ms\n", len(rounds), injected,
		outcomes, longest)
	broken := slices.DeleteFunc(slices.Clone(rounds), func(r Round) bool { return len(r.Violations) == 0 })
	if len(broken) > 0 {
		return fmt.Errorf("%d rounds have violated a guarantee, first round %d", len(broken), broken[0].N)
	}
	return nil
}
