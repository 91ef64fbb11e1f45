package runner

import (
	"context"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/evidence/drill"
	"bumpless/appliance/host/clock"
)

const (
	scheduleInterval = time.Minute
	// retryDelay is the delay before a scheduled drill that was refused is tried again. The cause of the refusal may
	// disappear within the time of day in which the drill is allowed.
	retryDelay = 10 * time.Minute
)

// RunSchedule runs the scheduled drills of the configuration while this host is the Raft leader, until ctx ends.
func (c *Runner) RunSchedule(ctx context.Context, mux *api.Mux) {
	var previous []config.Drill
	for pause := scheduleInterval; clock.Pause(ctx, pause); {
		pause = scheduleInterval
		drills := c.Config.Current().Drills
		for _, d := range previous {
			if !slices.Contains(drills, d) {
				c.Alarms.Set("drill " + drill.Name(d.Kind, d.Target))
			}
		}
		previous = drills
		if len(drills) == 0 {
			continue
		}
		d, due := drill.Due(drills, c.Recorder.Store.List(), time.Now())
		if !due || c.Raft.Leader() != c.Self {
			continue
		}
		name := drill.Name(d.Kind, d.Target)
		r := api.DrillRequest{Kind: d.Kind, Target: d.Target, Reason: "schedule"}
		o, err := r.Endpoint().RunScheduled(ctx, mux, r)
		if err == nil && o.Record == "" { // a record raises its own alarm if the drill has failed
			err = o.Err()
		}
		if err != nil {
			text := "the scheduled drill " + name + " was not done: " + api.ErrorText(err)
			c.Alarms.Set("drill "+name, api.NewAlarm(api.AlarmDrillNotDone, api.Subject{Component: name}, text))
			pause = retryDelay
			continue
		}
		c.Alarms.Set("drill " + name)
	}
}
