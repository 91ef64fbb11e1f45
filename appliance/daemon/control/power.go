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

// powerHandler is the handler of a request that starts, stops or pauses a guest.
type powerHandler = func(context.Context, api.Caller, api.PowerRequest) (api.Accepted, error)

func (b *Backend) setPower(to replicated.Power) powerHandler {
	return func(ctx context.Context, by api.Caller, r api.PowerRequest) (api.Accepted, error) {
		state, err := b.Cluster.StateForRequest(ctx)
		if err != nil {
			return api.Accepted{}, err
		}
		set := replicated.SetPower{Guest: r.Guest, To: to, GraceMs: r.GraceMs}
		c := replicated.Command{Version: replicated.CommandVersion, By: requester(by), SetPower: &set}
		if refused := replicated.Check(state, c).Err(); refused != nil {
			return api.Accepted{}, cluster.Refusal(refused)
		}
		return b.submitPower(ctx, c, powerMessage(state.Guests[r.Guest], set), r.DryRun)
	}
}

func (b *Backend) setPause(on bool) powerHandler {
	return func(ctx context.Context, by api.Caller, r api.PowerRequest) (api.Accepted, error) {
		state, err := b.Cluster.StateForRequest(ctx)
		if err != nil {
			return api.Accepted{}, err
		}
		g := state.Guests[r.Guest]
		set := replicated.SetPause{Guest: r.Guest, Instance: g.Instance, On: on}
		c := replicated.Command{Version: replicated.CommandVersion, By: requester(by), SetPause: &set}
		if refused := replicated.Check(state, c).Err(); refused != nil {
			return api.Accepted{}, cluster.Refusal(refused)
		}
		if on && !g.Paused() {
			if err := b.mayPause(ctx, state, g); err != nil {
				return api.Accepted{}, err
			}
		}
		return b.submitPower(ctx, c, pauseMessage(g, on), r.DryRun)
	}
}

// submitPower proposes c unless dryRun is set. text describes its result.
func (b *Backend) submitPower(
	ctx context.Context, c replicated.Command, text string, dryRun bool,
) (api.Accepted, error) {
	if dryRun {
		return api.Accepted{Text: "dry run: " + text}, nil
	}
	return api.Accepted{Text: text}, b.Cluster.Submit(ctx, c)
}

// mayPause checks with the hosts that the guest's partners are running and able to trip right now. The cluster
// state does not contain this information.
func (b *Backend) mayPause(ctx context.Context, state replicated.State, g replicated.Guest) error {
	for _, name := range stationbus.Partners(state, g.Name) {
		if host := state.Guests[name].Owner; !b.runsOn(ctx, name, host) {
			return refuse(replicated.PartnerDown,
				"guest %s is not paused: host %s does not confirm that its partner %s runs; see `bumpless explain %s`",
				g.Name, host, name, name)
		}
	}
	return b.newPreflight(ctx).pause(g)
}

// runsOn reports whether the host confirms that it is running the guest.
func (b *Backend) runsOn(ctx context.Context, guest, host string) bool {
	ctx, cancel := context.WithTimeout(ctx, b.Config.Current().Timing.PeerTimeout(instances.CapabilitiesTimeout))
	defer cancel()
	status := b.Status
	if host != b.Self {
		status = func(ctx context.Context) (api.Status, error) {
			return api.GetStatus.Call(ctx, b.Cluster.Peer(host), api.Nothing{})
		}
	}
	s, err := status(ctx)
	return err == nil &&
		slices.ContainsFunc(s.Guests, func(g api.Guest) bool {
			return g.Name == guest && g.LocalState == string(agent.Running)
		})
}

// powerMessage returns the message that describes the effect of a start, stop or restart request.
func powerMessage(g replicated.Guest, r replicated.SetPower) string {
	how := "is killed"
	if r.GraceMs > 0 {
		how = fmt.Sprintf("is asked to shut down, and killed after %v", time.Duration(r.GraceMs)*time.Millisecond)
	}
	switch runs := len(g.MayRun) > 0; {
	case r.To == replicated.PowerOn && g.WantRunning && runs:
		return "guest " + g.Name + " runs already"
	case r.To == replicated.PowerOn:
		return "guest " + g.Name + " is started"
	case r.To == replicated.PowerOff && !runs:
		return "guest " + g.Name + " is not running and will stay stopped"
	case r.To == replicated.PowerOff:
		return fmt.Sprintf("guest %s %s", g.Name, how)
	}
	return fmt.Sprintf("guest %s %s, and is started again on host %s", g.Name, how, g.Owner)
}

// pauseMessage returns the message that describes the effect of a pause or unpause request.
func pauseMessage(g replicated.Guest, on bool) string {
	switch {
	case on && g.Paused():
		return "guest " + g.Name + " is paused already"
	case on:
		return fmt.Sprintf("guest %s is halted: it sends nothing, trips nothing and is not moved until "+
			"`bumpless unpause %s`", g.Name, g.Name)
	case g.Paused():
		return "guest " + g.Name + " continues; its clock is behind until it has synchronised"
	}
	return "guest " + g.Name + " is not paused"
}
