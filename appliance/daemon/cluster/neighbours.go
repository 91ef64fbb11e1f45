package cluster

import (
	"cmp"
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
	decided time.Duration // send time of the latest lease request that a leader decided, or the daemon's start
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

func (n *neighbours) recordPong(host string, since, at time.Duration, p api.Pong) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.latest == nil {
		n.latest = map[string]agent.Neighbour{}
	}
	n.latest[host] = agent.Neighbour{
		LastSeen:   at,
		SeenSince:  since,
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
	healthAtMs := make(chan int64, 1)
	defer close(healthAtMs)
	go m.followHealth(ctx, host, healthAtMs)
	loadAt, since := int64(0), time.Duration(0)
	for {
		askedAt := time.Now()
		if pong, err := m.ping(ctx, host); err != nil {
			since = 0
		} else {
			since = cmp.Or(since, clock.Now())
			m.neighbours.recordPong(host, since, clock.Now(), pong)
			m.receive(askedAt, pong)
			select {
			case healthAtMs <- pong.HealthAtMs:
			default:
			}
			if pong.Load != nil && pong.LoadAtMs != loadAt {
				loadAt = pong.LoadAtMs
				m.Loop.Post(ctx, agent.LoadMeasured{Host: host, Load: *pong.Load})
			}
		}
		m.probeDatagrams(host)
		if !clock.Tick(ctx, m.timing().PetInterval) {
			return
		}
	}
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
	pong := api.Pong{Index: m.Loop.State().Index, Reachable: []string{}, Reports: m.Alarms.Reports()}
	if _, at, known := m.Sensors(); known {
		pong.HealthAtMs = at.UnixMilli()
	}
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
