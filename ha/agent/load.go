package agent

import (
	"time"

	"bumpless/ha/plan"
)

// LoadMeasured delivers the current load that a host reported. Loads are not part of the cluster state. Each host
// sends its load to the leader, and a new leader restarts the smoothing.
type LoadMeasured struct {
	Host string
	Load plan.HostLoad
}

func (LoadMeasured) event() {}

// maxLoadAge is the time without a load report after which a host's load counts as unknown.
const maxLoadAge = time.Minute

// loadState is a host's smoothed load. It is never modified in place.
type loadState struct {
	measured  bool
	since, at time.Duration // times of the first and the latest sample
	plan.HostLoad
}

func (s *step) loadMeasured(e LoadMeasured) {
	if _, known := s.state.Hosts[e.Host]; !known || !s.leader.leads || !e.Load.Plausible() {
		return
	}
	v := s.leader.hosts.get(e.Host).load
	if !v.measured || s.now-v.at > maxLoadAge {
		v = loadState{measured: true, since: s.now, HostLoad: e.Load}
	} else {
		for guest := range e.Load.Guests {
			if _, there := v.Guests[guest]; !there {
				v.HostLoad = v.With(guest, s.leader.guests.get(guest).load)
			}
		}
		v.HostLoad = v.Smooth(e.Load, s.now-v.at, s.cfg.Automation.LoadOver())
	}
	v.at = s.now
	for guest, load := range v.Guests {
		s.leader.guests.edit(guest).load = load
	}
	s.leader.hosts.edit(e.Host).load = v
}

// loadOf returns the smoothed load of a host. known is false if the samples cover too little time or are too old.
func (a *Agent) loadOf(now time.Duration, host string) (load plan.HostLoad, known bool) {
	v := a.leader.hosts.get(host).load
	if !v.measured || now-v.at > maxLoadAge {
		return plan.HostLoad{}, false
	}
	return v.HostLoad, v.at-v.since >= a.cfg.Automation.LoadOver()
}
