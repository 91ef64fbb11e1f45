package drill

import (
	"context"
	"fmt"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence"
	"bumpless/appliance/host/clock"
)

// restartTime is the time allowed for a host to notice that a guest has died, and to start it again.
const restartTime = 15 * time.Second

func planFailover(_ context.Context, d *drill) (plan, error) {
	g, err := runningGuest(d.status, d.request.Target)
	if err != nil {
		return plan{}, err
	}
	return plan{
		text:     fmt.Sprintf("the instance of guest %s on %s is killed", g.Name, g.Owner),
		claim:    "a guest that dies is restarted within the time limit, and never runs twice",
		hosts:    []string{g.Owner},
		guests:   []string{g.Name},
		down:     []string{g.Name},
		limits:   evidence.RestartedWithin(g.Name, (restartTime + d.BootTimeout(g.Name)).Milliseconds()),
		estimate: usualGuestBoot + settleTime,
		steps:    []string{"the guest is restarted on the same host"},
		run: func(ctx context.Context, d *drill) error {
			if err := d.InjectFault(ctx, g.Owner, api.FaultRequest{
				Fault: "failover",
				Guest: g.Name,
			}); err != nil {
				return err
			}
			d.step("the instance on %s was killed", g.Owner)
			return d.awaitRestart(ctx, restartTime, g)
		},
		restore: func(ctx context.Context, d *drill) error { return d.checkOwner(ctx, g.Name, g.Owner) },
	}, nil
}

// awaitRestart waits up to limit until each of the given guests has a newer instance than before the drill. It then
// waits for a frame from each new instance, for as long as the guest may take to boot.
func (d *drill) awaitRestart(ctx context.Context, limit time.Duration, guests ...api.Guest) error {
	err := d.await(ctx, limit, func(s api.Status) string {
		for _, g := range guests {
			if now, _ := guest(s, g.Name); now.Owner == "" || now.Epoch == g.Epoch {
				return "guest " + g.Name + " has not been restarted"
			}
		}
		return ""
	})
	if err != nil {
		return err
	}
	// The cluster assigns a new instance number (epoch) only when the previous instance is dead. So every frame from
	// now on comes from the new instance.
	started := time.Now()
	for _, g := range guests {
		if d.unmeasurable[g.Name] {
			d.step("guest %s has a new instance", g.Name)
			continue
		}
		d.step("guest %s has a new instance; waiting for its first frame", g.Name)
		if err := d.awaitFrame(ctx, g.Name, started); err != nil {
			return err
		}
		d.step("the new instance of guest %s sends frames", g.Name)
	}
	return nil
}

// awaitFrame waits for a frame that the guest has sent after it was started, until its boot time is over.
func (d *drill) awaitFrame(ctx context.Context, name string, started time.Time) error {
	for limit := d.BootTimeout(name); ; {
		ago := time.Since(started)
		_, measured := d.Measurements(ctx, ago, []string{name})
		if slices.ContainsFunc(measured, func(m evidence.Measurement) bool { return m.SentWithin(ago) }) {
			return nil
		}
		if ago > limit || !clock.Pause(ctx, pollInterval) {
			return fmt.Errorf("no host has received a frame of the new instance of guest %s within %v "+
				"(boot_timeout_s)", name, limit)
		}
	}
}
