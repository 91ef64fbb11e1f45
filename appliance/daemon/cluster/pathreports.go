package cluster

import (
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/daemon/monitor/alarm/annunciator"
)

// PathTimeout returns how long a network path must be unresponsive before an alarm is raised. By default that is 10 s,
// which is shorter than the restart of a switch but longer than brief frame loss. It is long enough for two pings at
// their slowest.
func (m *Member) PathTimeout() time.Duration {
	t := m.timing()
	return max(10*time.Second, 2*(t.Lease/3+t.PetInterval))
}

// report adds this host's identity, leader, contacts and network paths to its report.
func (m *Member) report(r *api.HostReport) {
	r.Boot, r.Leader, r.ContactsS = m.Boot, m.Raft.Leader(), m.LastContacts(m.Self)
	r.Paths = m.pathHistory.update(time.Now(), m.Paths(), annunciator.Suspect(m.PathTimeout()))
	m.datagramPaths.mark(r.Paths)
}

// pathHistory remembers since when each path has been up or down.
type pathHistory struct {
	mu    sync.Mutex
	paths map[[2]string]pathState // by host and LAN
}

type pathState struct {
	up    bool
	since time.Time
}

// update returns the report of each path at now. A path is down if it has not answered for longer than suspect. A path
// that has never answered counts as silent from the first call that included it.
func (h *pathHistory) update(now time.Time, hosts []api.HostPaths, suspect time.Duration) (list []api.PathReport) {
	h.mu.Lock()
	defer h.mu.Unlock()
	before := h.paths
	h.paths = map[[2]string]pathState{}
	for _, host := range hosts {
		for i, p := range host.Paths {
			key := [2]string{host.Host, api.LANName(i)}
			s, known := before[key]
			if !known {
				s = pathState{up: true, since: now}
			}
			answered := s.since
			if p.LastContactS != nil {
				answered = now.Add(-time.Duration(*p.LastContactS * float64(time.Second)))
			}
			if up := now.Sub(answered) <= suspect; up != s.up {
				s = pathState{up, answered}
			}
			h.paths[key] = s
			list = append(list, api.PathReport{
				To:      key[0],
				LAN:     key[1],
				Up:      s.up,
				For:     now.Sub(s.since),
				SinceMs: s.since.UnixMilli(),
			})
		}
	}
	return list
}
