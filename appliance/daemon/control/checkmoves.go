package control

import (
	"context"
	"time"

	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// checkMovesInterval is how often the leader asks the hosts which moves they would refuse. An updated QEMU or a
// replaced CPU affects automatic moves after at most this time.
const checkMovesInterval = time.Minute

// CheckMoves periodically asks the hosts which moves they would refuse, so that automatic moves choose a destination
// that accepts the guest. It is active only on the leader, and returns when ctx ends.
func (b *Backend) CheckMoves(ctx context.Context) {
	for pause := checkMovesInterval / 4; clock.Pause(ctx, pause); pause = checkMovesInterval {
		state := b.Loop.State()
		if !b.Loop.View().Leader || len(state.Moves) > 0 { // leave the CPUs to a running move
			continue
		}
		p := b.newPreflight(ctx)
		b.Loop.Post(ctx, agent.MovesChecked{Refused: p.refused(state)})
		b.checked.Store(p)
	}
}

// refused returns the moves that would be refused for a lasting reason, with that reason. It skips unreachable hosts.
func (p *preflight) refused(state replicated.State) map[plan.Route]string {
	list := map[plan.Route]string{}
	for _, g := range state.Guests {
		if g.Owner == "" || p.of(g.Owner).err != nil {
			continue
		}
		for _, h := range state.Hosts {
			if h.Role != replicated.Server || h.Service != plan.InService || h.Name == g.Owner ||
				p.of(h.Name).err != nil {
				continue
			}
			if _, err := p.check(g, h.Name); err != nil {
				list[plan.Route{Guest: g.Name, From: g.Owner, To: h.Name}] = err.Error()
			}
		}
	}
	return list
}
