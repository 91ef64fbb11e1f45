package cluster

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// neighbours stores the latest ping response of each other host.
type neighbours struct {
	mu      sync.Mutex
	latest  map[string]agent.Neighbour
	decided time.Duration // send time of the latest lease request that a leader granted or refused
}

// answered records that a leader has granted or refused the lease request sent at askedAt.
func (n *neighbours) answered(askedAt time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.decided = max(n.decided, askedAt)
}

// unanswered returns how long this host's lease requests have gone without a decision.
func (n *neighbours) unanswered(now, interval time.Duration) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	return max(0, now-n.decided-interval)
}

func (n *neighbours) recordPong(host string, at time.Duration, p api.Pong) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.latest == nil {
		n.latest = map[string]agent.Neighbour{}
	}
	n.latest[host] = agent.Neighbour{
		LastSeen:   at,
		Asks:       p.RequestsLeases,
		Unanswered: p.Unanswered,
		Reaches:    p.Reachable,
	}
}

func (n *neighbours) all() map[string]agent.Neighbour {
	n.mu.Lock()
	defer n.mu.Unlock()
	list := make(map[string]agent.Neighbour, len(n.latest))
	for host, s := range n.latest {
		list[host] = s
	}
	return list
}

// watchNeighbour periodically pings a host over each LAN, so that later requests to the host use a working path.
func (m *Member) watchNeighbour(ctx context.Context, host string) {
	began, loadAt := clock.Now(), int64(0)
	for {
		askedAt := time.Now()
		if pong, err := m.ping(ctx, host); err == nil {
			m.neighbours.recordPong(host, clock.Now(), pong)
			m.Alarms.Receive(askedAt, pong.Reports)
			if pong.Load != nil && pong.LoadAtMs != loadAt {
				loadAt = pong.LoadAtMs
				m.Loop.Post(ctx, agent.LoadMeasured{Host: host, Load: *pong.Load})
			}
		}
		m.Alarms.Set("paths to "+host,
			deadPaths(host, m.Raft.Votes()[host], m.Peer(host).Paths(), clock.Now()-began)...)
		if !clock.Pause(ctx, m.timing().PetInterval) {
			return
		}
	}
}

// deadPathTimeout is how long a path must be unresponsive before an alarm is raised. It is shorter than the restart of
// a switch, but longer than brief frame loss.
const deadPathTimeout = 10 * time.Second

// deadPaths returns an alarm for each LAN on which the host has been unreachable for longer than deadPathTimeout. If
// the host is unreachable on all LANs, it returns a single alarm for the host, and only if the host is a voter.
func deadPaths(host string, votes bool, paths []api.PathStatus, watched time.Duration) (alarms []api.Alarm) {
	for i, p := range paths {
		if p.LastContactS == nil && watched > deadPathTimeout ||
			p.LastContactS != nil && *p.LastContactS > deadPathTimeout.Seconds() {
			alarms = append(alarms,
				api.NewAlarm(api.AlarmLANPathLost, api.Subject{Host: host, Component: api.LANName(i)},
					"no answer from "+p.Address+": check the cable, the switch and the addresses of that LAN"))
		}
	}
	switch {
	case len(alarms) < len(paths):
		return alarms
	case votes && len(paths) > 0:
		return []api.Alarm{api.NewAlarm(api.AlarmHostUnreachable, api.Subject{Host: host},
			"no answer from host "+host+" over any LAN. The site tolerates one failure fewer until it is back. "+
				"Check that the host is switched on and that its daemon is running")}
	}
	return nil
}

func (m *Member) ping(ctx context.Context, host string) (api.Pong, error) {
	ctx, cancel := context.WithTimeout(ctx, m.timing().Lease/3)
	defer cancel()
	return m.Peer(host).Ping(ctx)
}

// Reachable reports whether the host's daemon responds to a ping right now.
func (m *Member) Reachable(ctx context.Context, host string) bool {
	if host == m.Self {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, m.timing().Lease/2)
	defer cancel()
	_, err := m.Peer(host).Ping(ctx)
	return err == nil
}

// Ping handles api.PeerPing.
func (m *Member) Ping(_ context.Context, caller string) (api.Pong, error) {
	pong := api.Pong{Reachable: []string{}, Reports: m.Alarms.Reports()}
	reaches := m.neighbours.all()[caller].Reaches
	maps.DeleteFunc(pong.Reports, func(host string, r api.AgedReport) bool {
		return host != m.Self && (host == caller || slices.Contains(reaches, host))
	})
	if l := m.load.Load(); l != nil {
		pong.Load, pong.LoadAtMs = &l.HostLoad, l.atMs
	}
	for _, p := range m.Paths() {
		if slices.ContainsFunc(p.Paths, func(s api.PathStatus) bool { return s.Up }) {
			pong.Reachable = append(pong.Reachable, p.Host)
		}
	}
	if pong.RequestsLeases = m.Role == replicated.Server && m.WatchdogErr() == nil; pong.RequestsLeases {
		pong.Unanswered = m.neighbours.unanswered(clock.Now(), m.timing().AskInterval())
	}
	return pong, nil
}

// Paths returns the state of the network paths to each other host.
func (m *Member) Paths() []api.HostPaths {
	list := []api.HostPaths{}
	for _, host := range m.Others() {
		list = append(list, api.HostPaths{Host: host, Paths: m.Peer(host).Paths()})
	}
	return list
}
