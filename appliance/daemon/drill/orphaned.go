package drill

import (
	"context"
	"fmt"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/audit"
	"bumpless/appliance/host/clock"
)

// Orphaned is a drill whose conductor was lost before its end.
type Orphaned struct {
	Kind, Target string
	By           api.Caller // who ordered it
	BeganMs      int64      // since 1970, by the clock of the host that began it
	Conductor    string     // the host that was lost, or whose daemon was
}

const (
	// powerWait bounds the tries to switch a host on, whose fence device may be slow.
	powerWait  = 2 * time.Minute
	powerPause = 5 * time.Second
)

// End a deserted drill: put back what it took away, and write its record. Guests stay where they
// run: nobody knows any more where the drill found them.
func (l Orphaned) End(ctx context.Context, s Site) error {
	d := &drill{Site: s, by: l.By, tell: func(api.DrillLine) {}}
	d.step("host %s, which conducted the drill, was lost: another daemon ends it", l.Conductor)
	began := clock.Now() - time.Since(time.UnixMilli(l.BeganMs))
	why := "host " + l.Conductor + ", which conducted it, was lost"
	if err := d.putBack(ctx, l); err != nil {
		why += "; not restored: " + err.Error()
		d.step("not restored: %v", err)
	}
	if lost(ctx) {
		return context.Cause(ctx)
	}
	after, err := s.Status(ctx)
	if err != nil {
		return err
	}
	draft := audit.Draft{Since: began - listenBefore, UnderTest: []string{l.Conductor}, Record: audit.Record{
		Kind: audit.Drill, Drill: Name(l.Kind, l.Target), BeganMs: l.BeganMs, EndedMs: time.Now().UnixMilli(), Text: "drill " + Name(l.Kind, l.Target) + " is ended without its conductor",
		RequestedBy: audit.User{Name: l.By.Name, Role: l.By.Role}, Claim: "whatever happens to a drill, one copy of each guest runs",
		After: places(after), Steps: d.steps, Outcome: "aborted", OutcomeReason: why}}
	if _, isGuest := guest(after, l.Target); !isGuest {
		draft.UnderTest = append(draft.UnderTest, l.Target)
	}
	for _, g := range after.Guests {
		if g.WantRunning {
			draft.Guests = append(draft.Guests, g.Name)
			draft.Limits = append(draft.Limits, audit.Limit{Metric: audit.Instances, Guest: g.Name, Max: 1})
		}
	}
	_, err = s.Write(ctx, draft)
	return err
}

// putBack what does not come back by itself: a host that was switched off.
func (d *drill) putBack(ctx context.Context, l Orphaned) error {
	if l.Kind == "power" {
		if err := d.switchOn(ctx, l.Target); err != nil {
			return err
		}
		d.step("host %s is switched on", l.Target)
	}
	// The lost conductor itself may be missing for longer.
	err := d.await(ctx, returnWait, func(s api.Status) string {
		for _, reason := range s.Redundancy.Reasons {
			if reason.Subject.Host == l.Target {
				return reason.Text
			}
		}
		return ""
	})
	if err == nil {
		d.step("%s is as it was", l.Target)
	}
	return err
}

func (d *drill) switchOn(ctx context.Context, host string) error {
	for end := clock.Now() + powerWait; ; {
		err := d.SwitchPower(ctx, host, true)
		if err == nil {
			return nil
		}
		if clock.Now() > end || !clock.Pause(ctx, powerPause) {
			return fmt.Errorf("switch host %s on: %w", host, err)
		}
	}
}
