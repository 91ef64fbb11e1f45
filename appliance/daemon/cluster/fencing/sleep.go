package fencing

import (
	"context"
	"errors"
	"fmt"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/watchdog/fence"
)

// PowerDown switches off an idle host without guests to save power.
func (fs *Fences) PowerDown(ctx context.Context, a agent.PowerDown) {
	d, ok := fs.devices()[a.Host]
	switch {
	case !ok:
		fs.askToSleep(ctx, a)
		return
	case !d.verified():
		return // the agent retries; an alarm already reports that the fence device is not verified
	}
	bounded, cancel := context.WithTimeout(ctx, fenceTimeout)
	defer cancel()
	began := time.Now()
	_, err := fence.TurnOff(bounded, d.device, func() error {
		if err := fs.stillMatches(bounded, d); err != nil {
			return err
		}
		return fs.mayPowerDown(bounded, a)
	})
	if err != nil {
		fs.Log.Warn("cannot switch off an idle host", "host", a.Host, "error", err)
	}
	fs.report(ctx, d, agent.FenceResult{
		Host:    a.Host,
		AskedAt: a.AskedAt,
		Off:     err == nil,
		Detail:  d.reads(float64(time.Since(began).Milliseconds())),
	})
}

// mayPowerDown is the final check before an idle host is switched off, because the host may be needed again.
func (fs *Fences) mayPowerDown(ctx context.Context, a agent.PowerDown) error {
	if _, err := fs.Confirm(ctx); err != nil {
		return fmt.Errorf("this host may no longer be the leader: %w", err)
	}
	if fs.Term() != a.Term || fs.Loop.State().Hosts[a.Host].Sleep != plan.Asleep {
		return errors.New("the host is needed again")
	}
	if hosts := fs.Loop.State().Hosts; hosts[a.Host].KeepsVote {
		for name, h := range hosts {
			if name != a.Host && h.HasVote() && !fs.Reachable(ctx, name) {
				return fmt.Errorf("the quorum may need the host's vote, because host %s does not answer", name)
			}
		}
	} else if len(fs.Members(a.Host)) > 0 {
		return errors.New("the host is still a voter, and the others might lose their quorum without it")
	}
	fs.Log.Info("switching an idle host off", "host", a.Host)
	return nil
}

// wakeInterval is the interval between two attempts to wake a host for the quorum.
const wakeInterval = 10 * time.Second

// WakeForQuorum switches on a sleeping host that has kept its vote, whenever this host has known no leader for longer
// than a lease. It runs on every host until ctx ends, because there is no leader to do it.
func (fs *Fences) WakeForQuorum(ctx context.Context) error {
	for due := time.Now().Add(wakeInterval); clock.Tick(ctx, time.Second); {
		if fs.Leader() != "" {
			due = time.Now().Add(config.Ms(fs.Config.Current().Timing.LeaseMs))
		}
		if time.Now().Before(due) {
			continue
		}
		due = time.Now().Add(wakeInterval)
		for name, h := range fs.Loop.State().Hosts {
			if h.KeepsVote && name != fs.Self && !fs.Reachable(ctx, name) {
				fs.Log.Warn("the site has no quorum; switching on a sleeping host for its vote", "host", name)
				fs.SwitchOn(ctx, agent.SwitchOn{Host: name})
			}
		}
	}
	return nil
}
