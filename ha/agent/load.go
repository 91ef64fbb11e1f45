package agent

import (
	"maps"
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

// loadView is a host's smoothed load. It is never modified in place.
type loadView struct {
	since, at time.Duration // times of the first and the latest sample
	load      plan.HostLoad
}

func (s *step) loadMeasured(e LoadMeasured) {
	if _, known := s.state.Hosts[e.Host]; !known || !s.leader.leads || !e.Load.Plausible() {
		return
	}
	v, measured := s.leader.loads[e.Host]
	if !measured || s.now-v.at > maxLoadAge {
		v = loadView{since: s.now, load: e.Load}
	} else {
		for guest := range e.Load.Guests {
			if _, there := v.load.Guests[guest]; !there {
				v.load = v.load.With(guest, s.leader.guestLoads[guest])
			}
		}
		v.load = v.load.Smooth(e.Load, s.now-v.at, s.cfg.Automation.LoadOver())
	}
	v.at = s.now
	maps.Copy(s.leader.guestLoads, v.load.Guests)
	s.leader.loads[e.Host] = v
}

// loadOf returns the smoothed load of a host. known is false if the samples cover too little time or are too old.
func (a *Agent) loadOf(now time.Duration, host string) (load plan.HostLoad, known bool) {
	v, measured := a.leader.loads[host]
	if !measured || now-v.at > maxLoadAge {
		return plan.HostLoad{}, false
	}
	return v.load, v.at-v.since >= a.cfg.Automation.LoadOver()
}
