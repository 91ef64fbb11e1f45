package agent

import (
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// PowerDown: have a quorum confirm that this host leads in Term, and that Host is still Asleep;
// then switch it off at its fence device, read the state back, and answer with FenceResult. It is
// empty. One without such a device switches itself off, and nobody answers.
type PowerDown struct {
	Host    string
	AskedAt time.Duration
	Term    uint64
}

// Key implements Action.
func (a PowerDown) Key() string { return "power-down/" + a.Host }

const (
	// sleepRetry is the pause between two orders to a fence device.
	sleepRetry = 10 * time.Second
	// wakesAfter it was to be switched on a host has booted, at least: a lease from before tells
	// nothing.
	wakesAfter = 5 * time.Second
)

// tendSleepers (at the leader) has hosts switched off and on, and tells the log how far they are.
func (s *step) tendSleepers() {
	for _, name := range sortedKeys(s.state.Hosts) {
		h := s.state.Hosts[name]
		if h.Sleep != replicated.Waking {
			delete(s.leader.waking, name)
		}
		switch {
		case h.Sleep == replicated.Emptying && h.Service == replicated.Maintenance && name == s.cfg.Self:
			s.saveHost(name, "", "it leads the site by now")
		case h.Sleep == replicated.Emptying && h.Service == replicated.Maintenance:
			s.saveHost(name, replicated.Asleep, "")
		case h.Sleep == replicated.Asleep && s.cfg.Wakes[name] && !s.knownOff(name):
			s.atMostEvery(sleepRetry, PowerDown{Host: name, AskedAt: s.now, Term: s.leader.term})
		case h.Sleep == replicated.Waking:
			s.wake(name)
		}
	}
}

func (s *step) wake(host string) {
	since, known := s.leader.waking[host]
	if !known {
		since = s.now
		s.leader.waking[host] = since
	}
	if host == s.cfg.Self || s.contact(s.now, host) && s.leader.lastGrant[host] > since+wakesAfter {
		s.saveHost(host, "", "")
	} else if s.cfg.Wakes[host] {
		s.atMostEvery(sleepRetry, SwitchOn{Host: host})
	}
}

func (s *step) saveHost(host string, to replicated.Sleep, why string) {
	s.proposeHere("sleep/"+host+"/"+string(to), replicated.Command{SaveHost: &replicated.SaveHost{Host: host, To: to, Reason: replicated.Clip(why)}})
}

// saves enters what plan wants of a whole host.
func (s *step) saves(p plan.Proposal) {
	switch h := s.state.Hosts[p.From]; {
	case p.Situation == plan.Consolidate && p.From != s.cfg.Self:
		s.saveHost(p.From, replicated.Emptying, p.Reason)
	case p.Situation == plan.Wake && h.Sleep == replicated.Emptying:
		s.saveHost(p.From, "", p.Reason)
	case p.Situation == plan.Wake:
		s.saveHost(p.From, replicated.Waking, p.Reason)
	}
}
