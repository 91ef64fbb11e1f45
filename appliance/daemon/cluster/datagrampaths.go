package cluster

import (
	"net"
	"sync"
	"time"

	"bumpless/appliance/api"
)

// probeDatagrams checks that datagrams reach the host over each LAN on which it answers pings. Leases use all LANs at
// once, so a blocked port on one LAN would otherwise show only when the other LAN fails.
func (m *Member) probeDatagrams(host string) {
	timeout := m.PathTimeout()
	quiet := timeout / 5                     // a path that has been quiet for longer is probed after every ping
	answered, _ := m.Raft.Probe(host, quiet) // a host that Raft does not know needs no datagrams
	m.datagramPaths.update(time.Now(), host, m.Peer(host).Paths(), answered, timeout)
}

// datagramPaths finds the paths that carry pings but no datagrams.
type datagramPaths struct {
	mu    sync.Mutex
	paths map[[2]string]datagramPath // by host and LAN
}

type datagramPath struct {
	answered time.Time // the last answer to a datagram
	since    time.Time // every ping since then has had an answer, and no datagram has
	blocked  bool
}

// update records the state of the paths to a host after a ping. answered is the result of raftlog.Log.Probe.
func (d *datagramPaths) update(
	now time.Time, host string, pings []api.PathStatus, answered map[string]time.Time, timeout time.Duration,
) {
	byIP := map[string]time.Time{}
	for address, at := range answered {
		byIP[ipOf(address)] = at
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.paths == nil {
		d.paths = map[[2]string]datagramPath{}
	}
	for i, ping := range pings {
		key := [2]string{host, api.LANName(i)}
		at, probed := byIP[ipOf(ping.Address)]
		p, known := d.paths[key]
		switch {
		case !probed || !ping.Up:
			delete(d.paths, key)
		case !known || !at.Equal(p.answered):
			d.paths[key] = datagramPath{answered: at, since: now}
		default:
			p.blocked = now.Sub(p.since) > timeout
			d.paths[key] = p
		}
	}
}

// mark sets NoDatagrams in each report.
func (d *datagramPaths) mark(reports []api.PathReport) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for i, r := range reports {
		reports[i].NoDatagrams = r.Up && d.paths[[2]string{r.To, r.LAN}].blocked
	}
}

func ipOf(address string) string {
	ip, _, _ := net.SplitHostPort(address) // the addresses were made by net.JoinHostPort
	return ip
}
