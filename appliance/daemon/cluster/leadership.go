package cluster

import (
	"context"

	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
)

// WatchLeadership transfers the leadership if this host is the leader but fails to serve the other hosts. It runs
// outside the agent loop, because the fault may be that the loop hangs.
func (m *Member) WatchLeadership(ctx context.Context) {
	succession := agent.NewSuccession(m.Self, m.timing())
	for clock.Tick(ctx, m.timing().PetInterval/2) {
		var h agent.Handover
		if succession, h = succession.WithTiming(m.timing()).Evaluate(clock.Now(), m.Raft.Term(),
			m.neighbours.all()); h == (agent.Handover{}) {
			continue
		}
		m.Log.Warn("transferring the leadership to another host", "to", h.To, "reason", h.Why)
		if err := m.Raft.HandOver(h.To); err != nil {
			m.Log.Warn("the leadership transfer failed; this host remains the leader", "error", err)
		}
	}
}
