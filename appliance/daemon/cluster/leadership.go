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

// silenceAttempts limits how often a new leader asks for the silences of the hosts.
const silenceAttempts = 5

// LearnSilences reports to the agent for how long the leaders before the given term have granted each host no lease. If
// it fails, the failover delay counts from the election.
func (m *Member) LearnSilences(ctx context.Context, term uint64) {
	for i := 0; i < silenceAttempts && m.Raft.Term() == term; i++ {
		bounded, cancel := context.WithTimeout(ctx, m.timing().Lease/2)
		silences, err := m.Raft.Silences(bounded, term, append(m.Others(), m.Self))
		cancel()
		if err == nil {
			m.Loop.Post(ctx, agent.SilencesLearned{Term: term, Silences: silences})
			return
		}
		m.Log.Info("cannot learn when the hosts last renewed their leases", "error", err)
		if !clock.Pause(ctx, m.timing().PetInterval) {
			return
		}
	}
}
