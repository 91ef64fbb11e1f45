package commands

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"bumpless/appliance/api"
	"bumpless/ha/agent"
)

// forceUsage completes the description of the flag --force.
const forceUsage = " even if the guest's partner is not able to trip; this is recorded (role ENGINEER)"

type powerEndpoint = api.Endpoint[api.PowerRequest, api.Accepted]

func (v *Runner) startCommand() *cobra.Command {
	return v.powerCommand("start GUEST", "start a guest on a host that has room for it", api.StartGuest)
}

func (v *Runner) stopCommand() *cobra.Command {
	return v.powerCommand("stop GUEST", "shut a guest down and keep it off until it is started", api.StopGuest)
}

func (v *Runner) restartCommand() *cobra.Command {
	return v.powerCommand("restart GUEST", "shut a guest down and start it again on its host", api.RestartGuest)
}

func (v *Runner) powerCommand(use, short string, to powerEndpoint) *cobra.Command {
	var o RequestFlags
	within, now, force := api.DefaultShutdownTimeout, false, false
	ends := to == api.StopGuest || to == api.RestartGuest
	c := &cobra.Command{Use: use, Short: short, Args: AtMost("GUEST"), ValidArgsFunction: v.Complete(GuestNames)}
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := v.RequireArgs(c, args, AGuest); err != nil {
			return err
		}
		r := api.PowerRequest{Guest: args[0], Force: force, DryRun: o.DryRun}
		if ends && !now {
			r.GraceMs = int(within.Milliseconds())
		}
		return v.power(c.Context(), o, to, r)
	}
	c.Flags().BoolVar(&o.DryRun, "dry-run", false, "show what would happen, but change nothing")
	c.Flags().BoolVar(&o.noWait, "no-wait", false, "return as soon as the request is accepted")
	if ends {
		c.Flags().BoolVar(&force, "force", false, c.Name()+forceUsage)
		c.Flags().DurationVar(&within, "timeout", within,
			"time for the guest to shut down after its power button is pressed, at most 1h; then it is killed")
		c.Flags().BoolVar(&now, "now", false, "kill the guest immediately; unsaved data is lost")
	}
	return Needs(to.Route, c)
}

// power sends a power request and waits until the guest has reached the requested state.
func (v *Runner) power(ctx context.Context, o RequestFlags, to powerEndpoint, r api.PowerRequest) error {
	b, err := v.Open()
	if err != nil {
		return err
	}
	before, _, _, err := v.guest(ctx, b, r.Guest)
	if err != nil {
		return err
	}
	err = Submit(ctx, v, to, r)
	if err != nil || o.DryRun || o.noWait {
		return err
	}
	limit := time.Duration(r.GraceMs)*time.Millisecond + powerSlack
	for began := time.Now(); time.Since(began) < limit; {
		now, host, known, err := v.guest(ctx, b, r.Guest)
		if ctx.Err() != nil {
			return errors.New("stopped waiting; the request is still being carried out")
		}
		if err == nil && now.StartError != "" {
			return fmt.Errorf("guest %s does not start on %s, which keeps retrying: %s", now.Name, now.Owner,
				now.StartError)
		}
		if err == nil && known && powerReached(to, before, now, host) {
			return v.Answer("result", now, func() { v.Screen.Printf("guest %s %s\n", now.Name, place(now)) })
		}
		select {
		case <-ctx.Done():
		case <-time.After(pollInterval):
		}
	}
	return fmt.Errorf("not finished after %v; the request is still being carried out, "+
		"and `%sguest show %s` shows what it waits for", limit, v.Prefix, r.Guest)
}

// powerSlack is added to the wait for a power request. It covers the Raft commit, the guest's start, and the daemon's
// next poll of its processes.
const powerSlack = 30 * time.Second

// guest returns the status of the named guest and the name of the answering host.
func (v *Runner) guest(ctx context.Context, b api.Conn, name string) (g api.Guest, host string, known bool, err error) {
	s, err := v.Status(ctx, b)
	i := slices.IndexFunc(s.Guests, func(g api.Guest) bool { return g.Name == name })
	if err != nil || i < 0 {
		return g, s.Host, false, err
	}
	return s.Guests[i], s.Host, true, nil
}

// powerReached reports whether a power request has taken effect. If the guest is on the answering host, it also checks
// the state of the local instance.
func powerReached(to powerEndpoint, before, now api.Guest, host string) bool {
	runs := now.Owner != "" && (now.Owner != host || now.LocalState == agent.Running)
	switch to {
	case api.StopGuest:
		return len(now.MayRun) == 0
	case api.RestartGuest:
		return runs && now.Epoch > before.Epoch
	}
	return runs
}

func place(g api.Guest) string {
	if g.Owner == "" {
		return "is off"
	}
	return "runs on " + g.Owner
}
