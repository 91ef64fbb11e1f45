package runner

import (
	"context"
	"errors"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/daemon/evidence/drill"
	"bumpless/appliance/host/clock"
	"bumpless/ha/replicated"
)

// Hold takes the lock in the cluster state that allows only one drill at a time in the site, and keeps renewing it. If
// a renewal does not succeed in time, the returned context held is cancelled with drill.ErrLost. The Raft leader then
// takes over: it undoes the drill's fault and writes its signed record.
func (c drillSite) Hold(
	ctx context.Context, by api.Caller, r api.DrillRequest,
) (held context.Context, end func(), err error) {
	state, err := c.Cluster.StateForRequest(ctx)
	if err != nil {
		return nil, nil, err
	}
	held, end, err = c.hold(ctx, c.begin(state, by, r))
	if err == nil {
		c.awaitAllApplied(ctx)
	}
	return held, end, err
}

func (c drillSite) Check(ctx context.Context, by api.Caller, r api.DrillRequest) (string, bool, error) {
	state, err := c.Cluster.StateForRequest(ctx)
	if err != nil {
		return "", false, err
	}
	return c.Cluster.Check(ctx, state, c.begin(state, by, r))
}

// begin returns the Raft command that begins the requested drill.
func (c drillSite) begin(state replicated.State, by api.Caller, r api.DrillRequest) replicated.Command {
	return c.asHost(replicated.Command{Force: r.Force, HoldDrill: &replicated.HoldDrill{
		Number:      state.Drill.Number + 1,
		Kind:        r.Kind,
		Target:      r.Target,
		Approved:    c.approved,
		RequestedBy: by.Requester(),
	}})
}

// applyTimeout is the timeout for all hosts to apply the start of a drill.
const applyTimeout = 3 * time.Second

// awaitAllApplied waits until every host, not only a quorum, has applied the start of the drill. If the drill goes
// wrong and a single host survives, that host must know which host to switch on again.
func (c drillSite) awaitAllApplied(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	state := c.Cluster.NewestState(ctx)
	for name := range state.Hosts {
		for name != c.Self {
			index, err := c.Cluster.Refresh(ctx, name)
			if err != nil || index >= state.Index || !clock.Pause(ctx, 20*time.Millisecond) {
				break
			}
		}
	}
}

func (c drillSite) hold(ctx context.Context, first replicated.Command) (held context.Context, end func(), err error) {
	h := *first.HoldDrill
	asked := clock.Now()
	if err := c.Cluster.Submit(ctx, first); err != nil {
		return nil, nil, err
	}
	held, lose := context.WithCancelCause(ctx)
	timer := time.AfterFunc(asked+replicated.DrillHold-clock.Now(), func() { lose(drill.ErrLost) })
	renewing, stop := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for clock.Pause(renewing, replicated.DrillRenewal) {
			asked := clock.Now()
			err := c.Cluster.Submit(renewing, c.asHost(replicated.Command{HoldDrill: &h}))
			if refused := (*api.Refusal)(nil); errors.As(err, &refused) && refused.Code == string(replicated.Busy) {
				lose(drill.ErrLost) // the leader has taken over the drill
				return
			}
			if err == nil && held.Err() == nil {
				timer.Reset(asked + replicated.DrillHold - clock.Now())
			}
		}
	}()
	return held, func() {
		stop()
		<-done
		timer.Stop()
		c.concluded = h.Number
		if !errors.Is(context.Cause(held), drill.ErrLost) {
			c.endDrill(ctx, h.Number)
		}
		lose(nil)
	}, nil
}

func (c *Runner) asHost(entry replicated.Command) replicated.Command {
	entry.Version, entry.By = replicated.CommandVersion, replicated.Requester{
		Name: c.Self,
		Role: replicated.RoleHost,
		AtMs: time.Now().UnixMilli(),
	}
	entry.Boot = c.Boot
	return entry
}

func (c *Runner) endDrill(ctx context.Context, number uint64) {
	if err := c.Cluster.Submit(ctx,
		c.asHost(replicated.Command{EndDrill: &replicated.EndDrill{Number: number}})); err != nil {
		c.Log.Info("the end of the drill is not committed yet; will retry", "error", err)
	}
}

// EndOrphanedDrills finishes drills that the cluster state assigns to this host but that are not running here. They
// were started by a previous daemon, or taken over by this host as the leader. It returns when ctx ends.
func (c *Runner) EndOrphanedDrills(ctx context.Context) {
	led := clock.Now()
	for clock.Tick(ctx, time.Second) {
		if c.Raft.Leader() != "" {
			led = clock.Now()
		} else if clock.Now()-led > replicated.DrillSilence {
			c.returnPower(ctx)
			led = clock.Now()
		}
		if d := c.Loop.State().Drill; d.Runner != c.Self || d.Displaced || !c.drilling.TryLock() {
			continue
		}
		c.endOrphaned(ctx)
		c.drilling.Unlock()
	}
}

func (c *Runner) endOrphaned(ctx context.Context) {
	// Check again with the newest state, because a restarted daemon sees outdated states while it replays the Raft log.
	state, err := c.Cluster.StateForRequest(ctx)
	d := state.Drill
	switch {
	case err != nil || d.Runner != c.Self:
		return
	case d.Number == c.concluded:
		c.endDrill(ctx, d.Number)
		return
	}
	site := drillSite{c, c.UserAPI, d.Approved}
	held, end, err := site.hold(ctx, c.asHost(replicated.Command{HoldDrill: &replicated.HoldDrill{
		Number:      d.Number,
		Kind:        d.Kind,
		Target:      d.Target,
		RequestedBy: d.RequestedBy,
		Approved:    d.Approved,
	}}))
	if err != nil {
		return
	}
	defer end()
	lost := drill.Orphaned{
		Kind:    d.Kind,
		Target:  d.Target,
		By:      api.Caller{Name: d.RequestedBy.Name, Role: d.RequestedBy.Role},
		BeganMs: d.RequestedBy.AtMs,
		Runner:  d.Orphaned,
	}
	if lost.Runner == "" {
		lost.Runner = c.Self
	}
	c.Log.Warn("finishing a drill whose runner has failed", "drill", d.String(), "runner", lost.Runner)
	if err := lost.End(held, site); err != nil {
		c.Log.Warn("cannot write the record of an orphaned drill", "drill", d.String(), "error", err)
	}
}

// returnPower switches a host on again that a running drill has switched off, if the site has no leader. Without a
// leader no host can take over the drill, and that host's vote may be needed to elect one.
func (c *Runner) returnPower(ctx context.Context) {
	if d := c.Loop.State().Drill; d.On() && d.Kind == "power" && d.Target != c.Self {
		err := c.Power.Switch(ctx, d.Target, true)
		c.Log.Warn("the site has no leader during a power drill; switching the drill's host on again", "host", d.Target,
			"error", err)
	}
}
