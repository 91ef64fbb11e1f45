package fencing

import (
	"context"
	"errors"
	"fmt"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/replicated"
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
	_, err := fence.TurnOff(bounded, d.device, func() error { return fs.mayPowerDown(bounded, a) })
	if err != nil {
		fs.Log.Warn("cannot switch off an idle host", "host", a.Host, "error", err)
	}
	fs.Loop.Post(ctx, agent.FenceResult{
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
	if fs.Term() != a.Term || fs.Loop.State().Hosts[a.Host].Sleep != replicated.Asleep {
		return errors.New("the host is needed again")
	}
	if len(fs.Members(a.Host)) > 0 {
		return errors.New("the host is still a voter, and the others might lose their quorum without it")
	}
	fs.Log.Info("switching an idle host off", "host", a.Host)
	return nil
}
