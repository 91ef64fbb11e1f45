package control

import (
	"context"
	"fmt"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/daemon/cluster"
	"bumpless/appliance/daemon/instances"
	"bumpless/appliance/stationbus"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// PowerGuest handles api.SetPower.
func (b *Backend) PowerGuest(ctx context.Context, by api.Caller, r api.PowerRequest) (api.Accepted, error) {
	state, err := b.Cluster.StateForOrder(ctx)
	if err != nil {
		return api.Accepted{}, err
	}
	g := state.Guests[r.Guest]
	c := replicated.Command{Version: replicated.CommandVersion, By: order(by)}
	var a api.Accepted
	if r.To == api.Pause || r.To == api.Unpause {
		c.SetPause, a.Text = &replicated.SetPause{Guest: r.Guest, Instance: g.Instance, On: r.To == api.Pause}, paused(g, r.To == api.Pause)
	} else {
		c.SetPower, a.Text = &replicated.SetPower{Guest: r.Guest, To: replicated.Power(r.To), GraceMs: r.GraceMs}, powered(g, r)
	}
	if refused := replicated.Check(state, c).Err(); refused != nil {
		return api.Accepted{}, cluster.Refusal(refused)
	}
	if r.To == api.Pause && !g.Paused() {
		if err := b.mayPause(ctx, state, g); err != nil {
			return api.Accepted{}, err
		}
	}
	if r.DryRun {
		a.Text = "would do so: " + a.Text
		return a, nil
	}
	return a, b.Cluster.Order(ctx, c)
}

// mayPause asks the hosts what the log does not know: whether the guest's partners run just now, and are
// able to trip.
func (b *Backend) mayPause(ctx context.Context, state replicated.State, g replicated.Guest) error {
	for _, name := range stationbus.Partners(state, g.Name) {
		if host := state.Guests[name].Owner; !b.runsOn(ctx, name, host) {
			return refuse(replicated.PartnerDown, "guest %s is not paused: host %s does not confirm that its partner %s runs; see `bumpless explain %s`", g.Name, host, name, name)
		}
	}
	return b.newPreflight(ctx).pause(g)
}

// runsOn tells whether the host answers that the guest runs there.
func (b *Backend) runsOn(ctx context.Context, guest, host string) bool {
	ctx, cancel := context.WithTimeout(ctx, b.Config.Current().Timing.Patience(instances.AskWait))
	defer cancel()
	status := b.Status
	if host != b.Self {
		status = func(ctx context.Context) (api.Status, error) {
			return api.GetStatus.Call(ctx, b.Cluster.Peer(host), api.Nothing{})
		}
	}
	s, err := status(ctx)
	return err == nil && slices.ContainsFunc(s.Guests, func(g api.Guest) bool { return g.Name == guest && g.LocalState == string(agent.Running) })
}

// powered says what an order does.
func powered(g replicated.Guest, r api.PowerRequest) string {
	how := "is killed"
	if r.GraceMs > 0 {
		how = fmt.Sprintf("is asked to shut down, and killed after %v", time.Duration(r.GraceMs)*time.Millisecond)
	}
	switch runs := len(g.MayRun) > 0; {
	case replicated.Power(r.To) == replicated.PowerOn && g.WantRunning && runs:
		return "guest " + g.Name + " runs already"
	case replicated.Power(r.To) == replicated.PowerOn:
		return "guest " + g.Name + " is started"
	case replicated.Power(r.To) == replicated.PowerOff && !runs:
		return "guest " + g.Name + " does not run, and is not started any more"
	case replicated.Power(r.To) == replicated.PowerOff:
		return fmt.Sprintf("guest %s %s", g.Name, how)
	}
	return fmt.Sprintf("guest %s %s, and is started again on host %s", g.Name, how, g.Owner)
}

// paused says what an order to pause, or to run on, does.
func paused(g replicated.Guest, on bool) string {
	switch {
	case on && g.Paused():
		return "guest " + g.Name + " is paused already"
	case on:
		return fmt.Sprintf("guest %s is halted: it sends nothing, trips nothing and is not moved until `bumpless unpause %s`", g.Name, g.Name)
	case g.Paused():
		return "guest " + g.Name + " continues; its clock is late until it has synchronised"
	}
	return "guest " + g.Name + " is not paused"
}
