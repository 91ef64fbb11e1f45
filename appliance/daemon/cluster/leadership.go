package cluster

import (
	"context"

	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
)

// WatchLeadership gives the leadership away when this host leads and does not serve the
// others. It runs apart from the loop, which may be what hangs.
func (m *Member) WatchLeadership(ctx context.Context) {
	judge := agent.NewSuccession(m.Self, m.timing())
	for clock.Pause(ctx, m.timing().PetInterval/2) {
		var h agent.Handover
		if judge, h = judge.WithTiming(m.timing()).Judge(clock.Now(), m.Raft.Term(), m.neighbours.all()); h == (agent.Handover{}) {
			continue
		}
		m.Log.Warn("this host gives the leadership away", "to", h.To, "reason", h.Why)
		if err := m.Raft.HandOver(h.To); err != nil {
			m.Log.Warn("no other host took the leadership over: this one goes on", "error", err)
		}
	}
}
