package agent

import (
	"fmt"
	"time"

	"bumpless/ha/replicated"
)

// A host that is off runs no copy. So a fence device that has read "off" proves at once
// what otherwise the waiting period proves, and of guests that run on in isolation it is
// the only proof beside their host's and a person's word.
//
//	silent for                                    the leader
//	an overdue request for a lease                reads the power state, again and again: it harms nobody
//	the lease, the grace and the clocks' drift    switches the host off, where mayFence says that it helps
//
// A host that is alive keeps its power as long as it may have a lease, or a guest that
// needs none, or is out of service.

// ReadPower: read the power state of Host at its fence device, answer with FenceResult.
// It changes nothing. A host without such a device is ignored.
type ReadPower struct {
	Host string
	// AskedAt is on this daemon's clock; FenceResult brings it back.
	AskedAt time.Duration
}

// Fence: have a quorum confirm that this host leads, ask Agent.StillFenced, then switch
// Host off at its fence device, read the state back, and answer with FenceResult.
type Fence struct {
	Host    string
	AskedAt time.Duration
	// Term in which this host judged that Host is silent. The quorum must confirm that very
	// leadership: others may have granted leases since.
	Term uint64
}

// SwitchOn: switch Host on at its fence device. Answered by SwitchedOn once it reads "on". One
// without such a device is woken over the LAN, and its next lease is the answer.
type SwitchOn struct{ Host string }

// Key implements Action.
func (a ReadPower) Key() string { return "read-power/" + a.Host }

// Key implements Action.
func (a Fence) Key() string { return "fence/" + a.Host }

// Key implements Action.
func (a SwitchOn) Key() string { return "switch-on/" + a.Host }

// FenceResult reports that a fence device read back the power state of Host,
// after AskedAt.
type FenceResult struct {
	Host    string
	AskedAt time.Duration // echo of ReadPower or Fence
	Off     bool
	// Restore: the host was on and this daemon switched it off, and the site wants it
	// switched on again once its guests are taken over.
	Restore bool
	Detail  string
}

// SwitchedOn reports that Host reads "on" after SwitchOn.
type SwitchedOn struct{ Host string }

// OffConfirmed (at the leader): a person has said at AskedAt that Host is switched off.
type OffConfirmed struct {
	Host    string
	AskedAt time.Duration
	Detail  string // who said so, and why
}

func (FenceResult) event()  {}
func (SwitchedOn) event()   {}
func (OffConfirmed) event() {}

// readPowerAtMost bounds the pause between two readings of a host that stays silent.
const readPowerAtMost = 30 * time.Second

// watchPower asks the fence device of a silent host.
func (s *step) watchPower(host string, silent time.Duration) {
	switch {
	case !s.cfg.Fences:
	case s.mayFence(host, silent):
		s.again(Fence{Host: host, AskedAt: s.now, Term: s.leader.term})
	case s.overdue(host, silent):
		pause := max(s.TimingBound().PetInterval, silent/8)
		s.atMostEvery(min(pause, readPowerAtMost), ReadPower{Host: host, AskedAt: s.now})
	}
}

// overdue: a host that is alive would have asked for a lease by now. A new leader has
// heard nobody yet, and looks at once: the former leader may have lost its power.
func (s *step) overdue(host string, silent time.Duration) bool {
	_, heard := s.leader.lastGrant[host]
	return !heard || silent > s.TimingBound().AskInterval()+s.TimingBound().PetInterval
}

// mayFence: to switch the host off costs no guest, and brings one back sooner. Its lease
// has certainly run out, and it has been without one for so long that it has killed what
// needs one.
func (s *step) mayFence(host string, silent time.Duration) bool {
	t := s.TimingBound()
	if s.state.Hosts[host].Service != replicated.InService || silent <= t.Lease+t.Grace()+t.drift() || s.runsIsolated(host) != "" {
		return false
	}
	for name := range s.copiesOn(host) {
		if s.waitsForProof(s.state.Guests[name]) {
			return true
		}
	}
	return false
}

// StillFenced is asked right before Host is switched off: whoever carries the action out
// may have been slow. The host may have come back and run guests, and another host may lead.
func (a Agent) StillFenced(f Fence) bool {
	at, granted := a.leader.lastGrant[f.Host]
	return a.leader.leads && f.Term == a.leader.term && f.AskedAt >= a.leader.since && !(granted && at >= f.AskedAt)
}

// waitsForProof: the guest could run elsewhere, or its move could end, if its copy on a
// silent host were proved dead.
func (s *step) waitsForProof(g replicated.Guest) bool {
	if _, moving := s.state.Moves[g.Name]; moving {
		return true
	}
	g.Owner = "" // as it would be then
	return g.WantRunning && s.choose(s.now, g).To != ""
}

func (s *step) fenceResult(e FenceResult) {
	if e.Restore {
		s.restore[e.Host] = true
	}
	if e.Off {
		s.provedOff(e.Host, replicated.FencedOff, e.AskedAt, e.Detail)
	}
}

// provedOff takes the copies of a host for dead that was off at some moment after
// askedAt. It counts only when the host was granted nothing since: it may be on again.
// Devices may be slow, so that each answer is judged by its own question.
func (s *step) provedOff(host string, proof replicated.Proof, askedAt time.Duration, detail string) {
	if _, pending := s.leader.pendingGone[host]; pending || !s.leader.leads || askedAt < s.leader.since {
		return
	}
	if at, granted := s.leader.lastGrant[host]; granted && at >= askedAt {
		return
	}
	s.leader.off[host] = askedAt
	if copies := s.copiesOn(host); len(copies) > 0 {
		s.gone(replicated.HostGone{Host: host, Proof: proof, Instances: copies, Detail: detail})
	}
}

// knownOff: the host was proved off, and has had no lease since.
func (a Agent) knownOff(host string) bool {
	at, off := a.leader.off[host]
	return off && a.leader.lastGrant[host] < at
}

// switchOn gives the site its redundancy back: the daemon that had a host switched off
// has it switched on again, whoever leads by then. It waits until the log has taken over
// the host's guests. A host that was taken out of service meanwhile is left to the person
// who did so.
func (s *step) switchOn() {
	for _, host := range sortedKeys(s.restore) {
		switch {
		case s.state.Hosts[host].Service != replicated.InService:
			delete(s.restore, host)
		case len(s.copiesOn(host)) == 0:
			s.again(SwitchOn{Host: host})
		}
	}
}

// CheckConfirmOff says why a person's word that a host is switched off cannot be taken
// now, or which guests may be started elsewhere by it. Only the leader can tell.
func (a Agent) CheckConfirmOff(now time.Duration, host string) (guests []string, refusal *replicated.Refusal) {
	h, known := a.state.Hosts[host]
	silent := a.silence(now, host)
	switch {
	case !known:
		return nil, replicated.UnknownHost(host)
	case h.Role != replicated.Server:
		return nil, refuse(replicated.NotRunning, "host %s is a witness and runs no guest: nothing waits for it", host)
	case !a.leader.leads:
		return nil, refuse(replicated.NotAllowed, "host %s does not lead: ask again", a.cfg.Self)
	case host == a.cfg.Self:
		return nil, refuse(replicated.MayStillRun, "host %s runs: it leads the site", host)
	case a.contact(now, host):
		return nil, refuse(replicated.MayStillRun, "host %s had a lease %.1f s ago: is it the right host that is off? If it was switched off just now, say so again in %v",
			host, silent.Seconds(), a.TimingBound().Lease)
	case silent < a.TimingBound().Lease:
		return nil, refuse(replicated.MayStillRun, "host %s leads since %.1f s and does not know yet whether host %s runs: say so again in %v", a.cfg.Self, silent.Seconds(), host, a.TimingBound().Lease)
	}
	for _, name := range sortedKeys(a.state.Guests) {
		if _, may := a.state.Guests[name].MayRun[host]; may {
			guests = append(guests, name)
		}
	}
	if len(guests) == 0 {
		return nil, refuse(replicated.NotRunning, "no guest may be running on host %s: nothing waits for it", host)
	}
	return guests, nil
}

// offConfirmed takes a person's word as a fence's reading, by the same rule.
func (s *step) offConfirmed(e OffConfirmed) {
	if _, refusal := s.CheckConfirmOff(s.now, e.Host); refusal == nil {
		s.provedOff(e.Host, replicated.ConfirmedOff, e.AskedAt, fmt.Sprintf("a person says that it is switched off: %s", e.Detail))
	}
}

func refuse(code replicated.Code, format string, args ...any) *replicated.Refusal {
	return &replicated.Refusal{Code: code, Text: fmt.Sprintf(format, args...)}
}
