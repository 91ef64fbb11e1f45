package control

import (
	"context"
	"errors"
	"time"

	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// checkMovesEvery: an updated QEMU or another CPU counts for the leader's own moves a minute later.
const checkMovesEvery = time.Minute

// CheckMoves asks the hosts which moves they would refuse, while this host leads, so that a guest
// that has to leave is sent where it is taken. It ends with ctx.
func (b *Backend) CheckMoves(ctx context.Context) {
	for pause := checkMovesEvery / 4; clock.Pause(ctx, pause); pause = checkMovesEvery {
		state := b.Loop.State()
		if !b.Loop.View().Leader || len(state.Moves) > 0 { // a move needs the CPUs
			continue
		}
		p := b.newPreflight(ctx)
		b.Loop.Post(ctx, agent.MovesChecked{Refused: p.refused(state)})
		b.checked.Store(p)
	}
}

// refused are the moves that would be refused for a reason which lasts. A host that does not
// answer has refused nothing.
func (p *preflight) refused(state replicated.State) map[plan.Route]string {
	list := map[plan.Route]string{}
	for _, g := range state.Guests {
		if g.Owner == "" || p.of(g.Owner).err != nil {
			continue
		}
		for _, h := range state.Hosts {
			if h.Role != replicated.Server || h.Service != replicated.InService || h.Name == g.Owner || p.of(h.Name).err != nil {
				continue
			}
			var partner *unable
			if _, err := p.check(g, h.Name); err != nil && !errors.As(err, &partner) {
				list[plan.Route{Guest: g.Name, From: g.Owner, To: h.Name}] = err.Error()
			}
		}
	}
	return list
}
