package commission

import (
	"context"
	"fmt"
	"time"

	"bumpless/appliance/api"
)

const (
	pollInterval = 500 * time.Millisecond
	// DefaultWait is the default of Commissioner.Wait.
	DefaultWait = 15 * time.Minute
	minPatience = 20 * time.Second
)

// patience returns how long to wait for a site in which nothing is booting, moving or synchronising. It grows with
// c.Wait, because a site whose guests are slow also recovers slowly.
func (c Commissioner) patience() time.Duration {
	return max(minPatience, c.Wait/(DefaultWait/minPatience))
}

// callTimeout returns the timeout of one request. Like patience, it grows with c.Wait.
func (c Commissioner) callTimeout() time.Duration {
	return max(api.CallTimeout, c.Wait/(DefaultWait/api.CallTimeout))
}

// lack is what keeps a site from being ready. The zero value means that the site is ready.
type lack struct {
	text string
	// passing is true if the site is working on it.
	passing bool
}

// lackOf returns what keeps the site from being ready for a drill.
func lackOf(s api.Status) (l lack) {
	for _, g := range s.Guests {
		switch r := g.Replica; {
		case !g.WantRunning:
		case g.Condition == api.ConditionStarting || g.Move != "":
			return lack{fmt.Sprintf("guest %s is %s", g.Name, g.State()), true}
		case g.Condition != api.ConditionAble:
			l.text = fmt.Sprintf("guest %s is %s: %s", g.Name, g.Condition, g.Reason)
		case r != nil && !r.InSync && r.Progress.Activity != "" && !r.Progress.Failing:
			return lack{fmt.Sprintf("the replica of guest %s is not in sync (%s)", g.Name, r.State()), true}
		}
	}
	if l.text == "" {
		l.text = s.Redundancy.Missing()
	}
	return l
}

// await polls until nothing is lacking, and returns "". If its patience or c.Wait ends first, it returns what is
// lacking.
func (c Commissioner) await(ctx context.Context, poll func(context.Context) (lack, error)) (string, error) {
	began := time.Now()
	for progress := began; ; {
		l, err := poll(ctx)
		if err != nil {
			l = lack{text: err.Error()} // a drill may have interrupted the connection
		}
		if l.passing {
			progress = time.Now()
		}
		if l.text == "" || time.Since(progress) > c.patience() || time.Since(began) > c.Wait {
			return l.text, err
		}
		c.step(api.PhaseWait, "%s", l.text)
		select {
		case <-ctx.Done():
			return l.text, ctx.Err()
		case <-time.After(pollInterval):
		}
	}
}

// awaitReady waits until the site is ready for a drill. It returns the last status, and what is still lacking.
func (c Commissioner) awaitReady(ctx context.Context) (s api.Status, lacking string, err error) {
	lacking, err = c.await(ctx, func(ctx context.Context) (l lack, err error) {
		s, err = call(ctx, c.callTimeout(), c.Conn, api.GetStatus, api.Nothing{})
		return lackOf(s), err
	})
	return s, lacking, err
}

// awaitQuiet waits for the alarms that the drills have raised to clear. The report lists the alarms that remain.
func (c Commissioner) awaitQuiet(ctx context.Context) error {
	_, err := c.await(ctx, func(ctx context.Context) (l lack, err error) {
		list, err := call(ctx, c.callTimeout(), c.Conn, api.ListAlarms, api.AlarmsRequest{All: true})
		if list.BlockAcceptance() {
			l.text = "alarms stand"
		}
		return l, err
	})
	return err
}

func call[In, Out any](
	ctx context.Context, timeout time.Duration, conn api.Conn, e api.Endpoint[In, Out], in In,
) (Out, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return e.Call(ctx, conn, in)
}
