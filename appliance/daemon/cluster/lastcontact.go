package cluster

import (
	"context"
	"slices"
	"time"

	"bumpless/appliance/api"
)

// silenceWait bounds the question to the leader: a status is asked for when
// something is wrong, and must not wait for what is wrong.
const silenceWait = 500 * time.Millisecond

// SilentServers are those that the leader does not hear of, none when it cannot be
// asked.
func (m *Member) SilentServers(ctx context.Context, leader string) []string {
	return longerThan(m.timing().Lease, m.Silences(ctx, leader), leader)
}

// longerThan a lease silent, by name, but for the leader: no lease of theirs can hold.
func longerThan(lease time.Duration, silences map[string]float64, leader string) (list []string) {
	for name, silent := range silences {
		if name != leader && silent > lease.Seconds() {
			list = append(list, name)
		}
	}
	slices.Sort(list)
	return list
}

// Silences of the servers in seconds, as the leader knows them; nil when it cannot
// be asked. A host that only believes it leads has nothing to say.
func (m *Member) Silences(ctx context.Context, leader string) map[string]float64 {
	if view := m.Loop.View(); view.Leader {
		list := map[string]float64{}
		for host, silent := range view.LastLeaseAge {
			list[host] = silent.Seconds()
		}
		return list
	}
	if leader == "" || leader == m.Self {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, silenceWait)
	defer cancel()
	s, err := api.GetStatus.Call(ctx, m.Peer(leader), api.Nothing{})
	if err != nil {
		m.Log.Debug("ask the leader how long the hosts have been silent", "leader", leader, "error", err)
		return nil
	}
	list := map[string]float64{}
	for _, h := range s.Hosts {
		if h.LastContactS != nil && *h.LastContactS >= 0 { // an earlier release says -1 for what it does not know
			list[h.Name] = *h.LastContactS
		}
	}
	return list
}
