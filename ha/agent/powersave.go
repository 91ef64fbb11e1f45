package agent

import (
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// PowerDown switches off an empty host to save power. The daemon must first confirm with a quorum that it leads in
// Term and that Host is still Asleep. It then powers Host off through the fence device, reads the state back, and
// responds with FenceResult. A host without a fence device powers itself off, and there is no response.
type PowerDown struct {
	Host    string
	AskedAt time.Duration
	Term    uint64
}

// Key implements Action.
func (a PowerDown) Key() string { return "power-down/" + a.Host }

const (
	// powerRetryInterval is the interval between two power requests to a fence device.
	powerRetryInterval = 10 * time.Second
	// minBootTime is the minimum boot time of a host. A lease that was granted sooner after the start of the wake-up
	// does not prove that the host has booted.
	minBootTime = 5 * time.Second
)

// managePowerSaving powers sleeping hosts off and on, and proposes their next sleep state. It runs on the leader.
func (s *step) managePowerSaving() {
	for _, name := range sortedKeys(s.state.Hosts) {
		h := s.state.Hosts[name]
		if h.Sleep != plan.Waking {
			s.leader.hosts.edit(name).waking = moment{}
		}
		switch {
		case h.Sleep == plan.Emptying && h.Service == plan.Maintenance && name == s.cfg.Self:
			s.saveHost(name, "", "the host has become the leader")
		case h.Sleep == plan.Emptying && h.Service == plan.Maintenance:
			s.saveHost(name, plan.Asleep, "")
		case h.Sleep == plan.Asleep && s.cfg.Wakes[name] && !s.knownOff(name):
			s.atMostEvery(powerRetryInterval, PowerDown{Host: name, AskedAt: s.now, Term: s.leader.term})
		case h.Sleep == plan.Waking:
			s.wake(name)
		}
	}
}

func (s *step) wake(host string) {
	h := s.leader.hosts.edit(host)
	since := h.waking.begin(s.now)
	if host == s.cfg.Self || s.contact(s.now, host) && h.lastGrant.at > since+minBootTime {
		s.saveHost(host, "", "")
	} else if s.cfg.Wakes[host] {
		s.atMostEvery(powerRetryInterval, SwitchOn{Host: host})
	}
}

func (s *step) saveHost(host string, to plan.Sleep, why string) {
	s.proposeHere("sleep/"+host+"/"+string(to), replicated.Command{
		SaveHost: &replicated.SaveHost{Host: host, To: to, Reason: replicated.Clip(why)},
	})
}

// proposeSleepChange submits a proposal of package plan to put a host to sleep or to wake it.
func (s *step) proposeSleepChange(p plan.Proposal) {
	switch h := s.state.Hosts[p.From]; {
	case p.Situation == plan.Consolidate && p.From != s.cfg.Self:
		s.saveHost(p.From, plan.Emptying, p.Reason)
	case p.Situation == plan.Wake && h.Sleep == plan.Emptying:
		s.saveHost(p.From, "", p.Reason)
	case p.Situation == plan.Wake:
		s.saveHost(p.From, plan.Waking, p.Reason)
	}
}
