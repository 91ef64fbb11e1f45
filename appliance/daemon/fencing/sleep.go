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

// PowerDown switches an empty host off that is not needed.
func (fs *Fences) PowerDown(ctx context.Context, a agent.PowerDown) {
	d, ok := fs.devices()[a.Host]
	switch {
	case !ok:
		fs.askToSleep(ctx, a)
		return
	case !d.proves():
		return // core asks again; people are warned of such a device
	}
	bounded, cancel := context.WithTimeout(ctx, fenceWait)
	defer cancel()
	began := time.Now()
	_, err := fence.TurnOff(bounded, d.device, func() error { return fs.mayPowerDown(bounded, a) })
	if err != nil {
		fs.Log.Warn("an idle host is not switched off", "host", a.Host, "error", err)
	}
	fs.Loop.Post(ctx, agent.FenceResult{Host: a.Host, AskedAt: a.AskedAt, Off: err == nil, Detail: d.reads(float64(time.Since(began).Milliseconds()))})
}

// mayPowerDown is the last look: it may be needed again.
func (fs *Fences) mayPowerDown(ctx context.Context, a agent.PowerDown) error {
	if _, err := fs.Confirm(ctx); err != nil {
		return fmt.Errorf("this host may not lead any more: %w", err)
	}
	if fs.Term() != a.Term || fs.Loop.State().Hosts[a.Host].Sleep != replicated.Asleep {
		return errors.New("it is needed again")
	}
	if len(fs.Members(a.Host)) > 0 {
		return errors.New("it still has a vote: without it the others might have no quorum")
	}
	fs.Log.Info("switch an idle host off", "host", a.Host)
	return nil
}
