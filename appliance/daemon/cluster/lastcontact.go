package cluster

import (
	"context"
	"slices"
	"time"

	"bumpless/appliance/api"
)

// lastContactTimeout is the timeout for asking the leader about last contacts. It is short because operators request
// the status during faults, when the leader may be unreachable.
const lastContactTimeout = 500 * time.Millisecond

// UnreachableServers returns the servers that the leader has had no contact with for longer than a lease. It returns
// nil if the leader is unreachable.
func (m *Member) UnreachableServers(ctx context.Context, leader string) []string {
	return longerThan(m.timing().Lease, m.LastContacts(ctx, leader), leader)
}

// longerThan returns the sorted names of the hosts, other than the leader, whose last contact is older than a lease.
// These hosts cannot hold a valid lease.
func longerThan(lease time.Duration, lastContacts map[string]float64, leader string) (list []string) {
	for name, silent := range lastContacts {
		if name != leader && silent > lease.Seconds() {
			list = append(list, name)
		}
	}
	slices.Sort(list)
	return list
}

// LastContacts returns the seconds since the leader's last contact with each server. It returns nil if the leader is
// unreachable, or if this host is the Raft leader but its agent has not confirmed the leadership.
func (m *Member) LastContacts(ctx context.Context, leader string) map[string]float64 {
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
	ctx, cancel := context.WithTimeout(ctx, lastContactTimeout)
	defer cancel()
	s, err := api.GetStatus.Call(ctx, m.Peer(leader), api.Nothing{})
	if err != nil {
		m.Log.Debug("cannot get the hosts' last contact times from the leader", "leader", leader, "error", err)
		return nil
	}
	list := map[string]float64{}
	for _, h := range s.Hosts {
		if h.LastContactS != nil && *h.LastContactS >= 0 { // older releases report -1 for unknown
			list[h.Name] = *h.LastContactS
		}
	}
	return list
}
