package runner

import (
	"context"
	"errors"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/daemon/drill"
	"bumpless/appliance/host/clock"
	"bumpless/ha/replicated"
)

// Hold the site for a drill, in the log. held ends with drill.ErrLost when this host could not
// renew its hold for too long: the leader ends the drill then.
func (c conducted) Hold(ctx context.Context, by api.Caller, r api.DrillRequest) (held context.Context, end func(), err error) {
	state, err := c.Cluster.StateForOrder(ctx)
	if err != nil {
		return nil, nil, err
	}
	held, end, err = c.hold(ctx, replicated.HoldDrill{Number: state.Drill.Number + 1, Kind: r.Kind, Target: r.Target, Approved: c.approved,
		RequestedBy: replicated.Requester{Name: by.Name, Role: by.Role, AtMs: time.Now().UnixMilli()}})
	if err == nil {
		c.knownEverywhere(ctx)
	}
	return held, end, err
}

// knownWait bounds the wait for hosts that have not heard of the drill yet.
const knownWait = 3 * time.Second

// knownEverywhere waits until every host has the drill in its log. Most of them have it already; but
// the one that is left alone when a drill goes wrong has to know what to switch on again.
func (c conducted) knownEverywhere(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, knownWait)
	defer cancel()
	state := c.Cluster.NewestState(ctx)
	for name := range state.Hosts {
		for name != c.Self {
			s, err := api.GetStatus.Call(ctx, c.Cluster.Peer(name), api.Nothing{})
			if err != nil || s.Index >= state.Index || !clock.Pause(ctx, 20*time.Millisecond) {
				break
			}
		}
	}
}

func (c conducted) hold(ctx context.Context, h replicated.HoldDrill) (held context.Context, end func(), err error) {
	asked := clock.Now()
	if err := c.Cluster.Order(ctx, c.asHost(replicated.Command{HoldDrill: &h})); err != nil {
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
			err := c.Cluster.Order(renewing, c.asHost(replicated.Command{HoldDrill: &h}))
			if refused := (*api.Refusal)(nil); errors.As(err, &refused) && refused.Code == string(replicated.Busy) {
				lose(drill.ErrLost) // the leader has taken it over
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
	entry.Version, entry.By = replicated.CommandVersion, replicated.Requester{Name: c.Self, Role: replicated.RoleHost, AtMs: time.Now().UnixMilli()}
	entry.Boot = c.Boot
	return entry
}

func (c *Runner) endDrill(ctx context.Context, number uint64) {
	if err := c.Cluster.Order(ctx, c.asHost(replicated.Command{EndDrill: &replicated.EndDrill{Number: number}})); err != nil {
		c.Log.Info("the end of a drill is not in the log yet", "error", err)
	}
}

// EndOrphanedDrills ends what the log gives to this host and nobody here conducts: a drill of this
// host's former daemon, or one that it has taken over as the leader. Until ctx ends.
func (c *Runner) EndOrphanedDrills(ctx context.Context) {
	led := clock.Now()
	for clock.Pause(ctx, time.Second) {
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
	state, err := c.Cluster.StateForOrder(ctx) // a new daemon first sees old entries of the log
	d := state.Drill
	switch {
	case err != nil || d.Runner != c.Self:
		return
	case d.Number == c.concluded:
		c.endDrill(ctx, d.Number)
		return
	}
	held, end, err := conducted{c, c.Orders, d.Approved}.hold(ctx, replicated.HoldDrill{Number: d.Number, Kind: d.Kind, Target: d.Target, RequestedBy: d.RequestedBy, Approved: d.Approved})
	if err != nil {
		return
	}
	defer end()
	lost := drill.Orphaned{Kind: d.Kind, Target: d.Target, By: api.Caller{Name: d.RequestedBy.Name, Role: d.RequestedBy.Role}, BeganMs: d.RequestedBy.AtMs, Conductor: d.Orphaned}
	if lost.Conductor == "" {
		lost.Conductor = c.Self
	}
	c.Log.Warn("end a drill whose conductor was lost", "drill", d.String(), "conductor", lost.Conductor)
	if err := lost.End(held, conducted{c, c.Orders, d.Approved}); err != nil {
		c.Log.Warn("a deserted drill has no record", "drill", d.String(), "error", err)
	}
}

// returnPower to the host that a drill has switched off. Without a leader nobody can be made to end
// the drill: that host's vote may be the one that is missing.
func (c *Runner) returnPower(ctx context.Context) {
	if d := c.Loop.State().Drill; d.On() && d.Kind == "power" && d.Target != c.Self {
		err := c.Power.Switch(ctx, d.Target, true)
		c.Log.Warn("the site has no leader while a drill is on: switch its host on again", "host", d.Target, "error", err)
	}
}
