package cluster

import (
	"context"
	"maps"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/watchdog/health"
)

// Refresh pings a host ahead of time, and stores its reports. It returns the index of the Raft log that the host has
// applied.
func (m *Member) Refresh(ctx context.Context, host string) (index uint64, _ error) {
	askedAt := time.Now()
	pong, err := api.PeerPing.Call(ctx, m.Peer(host), api.Nothing{})
	if err != nil {
		return 0, err
	}
	m.receive(askedAt, pong)
	return pong.Index, nil
}

// receive stores the reports in pong that belong to hosts of the site.
func (m *Member) receive(askedAt time.Time, pong api.Pong) {
	others := m.Others()
	maps.DeleteFunc(pong.Reports, func(host string, _ api.AgedReport) bool { return !slices.Contains(others, host) })
	m.Alarms.Receive(askedAt, pong.Reports)
}

// currentReport returns the report of another host. ok is false if there is none, or if it is outdated.
func (m *Member) currentReport(host string) (_ api.AgedReport, ok bool) {
	r, ok := m.Alarms.Received()[host]
	return r, ok && r.Age <= m.Config.Current().Timing.ReportLife()
}

// UnreachableServers returns the servers that the leader has had no contact with for longer than a lease. It returns
// nil if the leader is unreachable.
func (m *Member) UnreachableServers(leader string) []string {
	return longerThan(m.timing().Lease, m.LastContacts(leader), leader)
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

// LastContacts returns the seconds since the leader's last contact with each server. It sends no request. It returns
// nil if the leader's report is outdated, or if the leader's agent has not confirmed the leadership.
func (m *Member) LastContacts(leader string) map[string]float64 {
	if summary := m.Loop.Summary(); summary.Leader {
		list := map[string]float64{}
		for host, silent := range summary.LastLeaseAge {
			list[host] = silent.Seconds()
		}
		return list
	}
	if leader == "" || leader == m.Self {
		return nil
	}
	r, ok := m.currentReport(leader)
	if !ok || r.ContactsS == nil {
		return nil
	}
	// While a LAN is down, pings are so rare that the report's whole age would make a live server look silent.
	list, age := map[string]float64{}, min(r.Age, m.timing().PetInterval)
	for host, seconds := range r.ContactsS {
		if seconds >= 0 {
			list[host] = seconds + age.Seconds()
		}
	}
	return list
}

// healthTimeout is the timeout for fetching another host's hardware report.
const healthTimeout = 3 * time.Second

// readingLife is how long a hardware report stays valid: three polls of the sensors at their slowest.
const readingLife = 45 * time.Second

// reading is a hardware report, and the time at which the sensors were read, by this host's monotonic clock.
type reading struct {
	health.Report
	at time.Time
}

// followHealth fetches each hardware report that the host announces in api.Pong.HealthAtMs, until atMs is closed.
func (m *Member) followHealth(ctx context.Context, host string, atMs <-chan int64) {
	var fetched int64
	for announced := range atMs {
		if announced == fetched {
			continue
		}
		askedAt := time.Now()
		bounded, cancel := context.WithTimeout(ctx, m.Config.Current().Timing.PeerTimeout(healthTimeout))
		list, err := api.GetHealth.Call(bounded, m.Peer(host), api.HealthRequest{Host: host})
		if cancel(); err != nil || len(list) != 1 || list[0].Reason != "" {
			m.readings.Delete(host) // the stored report is known to be superseded
			continue
		}
		age := time.Duration(max(0, list[0].AgeS) * float64(time.Second))
		m.readings.Store(host, reading{list[0].Report, askedAt.Add(-age)})
		fetched = announced
	}
}

// Health returns the newest hardware report of a host. It sends no request. The state is unknown if the host does not
// answer, or if the report is older than readingLife.
func (m *Member) Health(host string) api.HostHealth {
	stored, _ := m.readings.Load(host)
	r, known := stored.(reading)
	if host == m.Self {
		r.Report, r.at, known = m.Sensors()
	}
	h := api.HostHealth{Host: host, Report: health.Report{
		State: health.Unknown, Findings: []health.Finding{}, Healthy: []health.Finding{},
		Sources: []health.SourceStatus{},
	}}
	switch _, answers := m.currentReport(host); {
	case host != m.Self && !answers:
		h.Reason = "the host does not answer"
	case !known:
		h.Reason = "the host has not sent a hardware report yet"
	case time.Since(r.at) > readingLife:
		h.Reason = "the host has stopped reading its sensors"
	default:
		h.Report, h.AgeS = r.Report, time.Since(r.at).Seconds()
	}
	return h
}
