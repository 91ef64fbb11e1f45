package drill

import (
	"context"
	"fmt"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence"
	"bumpless/appliance/host/clock"
)

// Orphaned is a drill that was left unfinished because the host or daemon that ran it failed.
type Orphaned struct {
	Kind, Target string
	By           api.Caller // the user who requested the drill
	BeganMs      int64      // Unix time, on the clock of the host that started the drill
	Runner       string     // the host that was running the drill when it or its daemon failed
}

const (
	// powerOnTimeout is how long to keep trying to switch a host on, because its fence device may be slow.
	powerOnTimeout  = 2 * time.Minute
	powerRetryDelay = 5 * time.Second
)

// End finishes a drill whose host or daemon has failed. It undoes the injected fault and writes the signed record.
// Guests stay where they are, because only the failed daemon knew where they ran before the drill.
func (l Orphaned) End(ctx context.Context, s Site) error {
	d := &drill{Site: s, by: l.By, onLine: func(api.Progress) {}}
	d.step("host %s was lost while running the drill; another daemon is finishing it", l.Runner)
	reason := "host " + l.Runner + ", which ran the drill, was lost"
	if err := d.undoFault(ctx, l); err != nil {
		reason += "; not restored: " + api.ErrorText(err)
		d.step("not restored: %v", err)
	}
	if lost(ctx) {
		return context.Cause(ctx)
	}
	after, err := s.Status(ctx)
	if err != nil {
		return err
	}
	draft := evidence.Draft{Since: time.UnixMilli(l.BeganMs), UnderTest: []string{l.Runner}, Record: evidence.Record{
		Kind:          evidence.Drill,
		Drill:         Name(l.Kind, l.Target),
		BeganMs:       l.BeganMs,
		EndedMs:       time.Now().UnixMilli(),
		Text:          "drill " + Name(l.Kind, l.Target) + " was ended after its runner failed",
		RequestedBy:   evidence.User{Name: l.By.Name, Role: l.By.Role},
		Claim:         "no guest runs twice, even if a drill is interrupted",
		After:         places(after),
		Steps:         d.steps,
		Outcome:       "aborted",
		OutcomeReason: reason,
	}}
	if _, isGuest := guest(after, l.Target); !isGuest {
		draft.UnderTest = append(draft.UnderTest, l.Target)
	}
	for _, g := range after.Guests {
		if g.WantRunning {
			draft.Guests = append(draft.Guests, g.Name)
			draft.Limits = append(draft.Limits, evidence.Limit{Metric: evidence.Instances, Guest: g.Name, Max: 1})
		}
	}
	_, err = s.Write(ctx, draft)
	return err
}

// undoFault switches the target host on again after a power drill, and waits until the target is redundant again.
func (d *drill) undoFault(ctx context.Context, l Orphaned) error {
	if l.Kind == "power" {
		if err := d.switchOn(ctx, l.Target); err != nil {
			return err
		}
		d.step("host %s is switched on", l.Target)
	}
	// Wait only for the host on which the fault was injected. The host that ran the drill may stay down for longer.
	err := d.await(ctx, rejoinTimeout, func(s api.Status) string {
		for _, reason := range s.Redundancy.Reasons {
			if reason.Subject.Host == l.Target {
				return reason.Text
			}
		}
		return ""
	})
	if err == nil {
		d.step("%s is back to normal", l.Target)
	}
	return err
}

func (d *drill) switchOn(ctx context.Context, host string) error {
	for end := clock.Now() + powerOnTimeout; ; {
		err := d.SwitchPower(ctx, host, true)
		if err == nil {
			return nil
		}
		if clock.Now() > end || !clock.Pause(ctx, powerRetryDelay) {
			return fmt.Errorf("switch host %s on: %w", host, err)
		}
	}
}
