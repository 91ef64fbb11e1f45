package agent

import (
	"fmt"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// A host that is powered off runs no instance. A fence device that reports "off" therefore proves quickly what
// otherwise takes the full failover delay, unless the site has evidence to the contrary: see Survey.
// For a fenced guest, the only other proofs are a report from its host and an operator's confirmation.
// For a pinned guest, the reading proves nothing. See replicated.State.Proves.
//
//	time since the host's last lease       the leader
//	a lease request is overdue             polls the power state, which is harmless
//	lease + grace period + clock drift     powers the host off, if mayFence reports that this helps
//
// A live host is never powered off while it may hold a lease, runs a guest that needs no lease, or is out of service.

// ReadPower reads the power state of Host from its fence device and changes nothing. The daemon responds with
// FenceResult, or ignores the action if the host has no fence device.
type ReadPower struct {
	Host string
	// AskedAt is the time of the query on this daemon's clock. FenceResult echoes it.
	AskedAt time.Duration
}

// Fence powers Host off through its fence device. The daemon must first confirm its leadership with a quorum and call
// Agent.StillFenced. Afterwards it reads the power state back and responds with FenceResult.
type Fence struct {
	Host    string
	AskedAt time.Duration
	// Term is the Raft term in which this leader found Host unreachable. The quorum must confirm exactly this term,
	// because another leader may have granted leases since.
	Term uint64
}

// SwitchOn powers Host on through its fence device. The daemon responds with SwitchedOn once the device reports "on".
// A host without a fence device is woken by Wake-on-LAN, and its next lease request serves as the response.
type SwitchOn struct{ Host string }

// Key implements Action.
func (a ReadPower) Key() string { return "read-power/" + a.Host }

// Key implements Action.
func (a Fence) Key() string { return "fence/" + a.Host }

// Key implements Action.
func (a SwitchOn) Key() string { return "switch-on/" + a.Host }

// FenceResult reports the power state of Host that a fence device read after AskedAt.
type FenceResult struct {
	Host    string
	AskedAt time.Duration // echo of ReadPower or Fence
	Off     bool
	// Restore is true if this daemon powered the host off and, by configuration, must power it on again once its
	// guests have failed over.
	Restore bool
	Detail  string
	Survey  Survey // set if Off is true
}

// SwitchedOn reports that the fence device of Host reads "on" after a SwitchOn action.
type SwitchedOn struct{ Host string }

// OffConfirmed notifies the leader that an operator confirmed, at time AskedAt, that Host is powered off.
type OffConfirmed struct {
	Host    string
	AskedAt time.Duration
	Detail  string // the operator's name and reason
	Survey  Survey
}

func (FenceResult) event()  {}
func (SwitchedOn) event()   {}
func (OffConfirmed) event() {}

// maxPowerReadInterval is the longest interval between two power readings of a host that stays unreachable.
const maxPowerReadInterval = 30 * time.Second

// watchPower reads the power state of an unreachable host, or fences the host.
func (s *step) watchPower(host string, sinceGrant time.Duration) {
	switch {
	case !s.cfg.Fences:
	case s.mayFence(host, sinceGrant):
		s.emitThrottled(Fence{Host: host, AskedAt: s.now, Term: s.leader.term})
	case s.overdue(host, sinceGrant):
		pause := max(s.TimingBound().PetInterval, sinceGrant/8)
		s.atMostEvery(min(pause, maxPowerReadInterval), ReadPower{Host: host, AskedAt: s.now})
	}
}

// overdue reports whether a live host would have requested a lease by now. It also returns true if this leader has
// not yet granted the host a lease, because the host may be the previous leader and may have lost power.
func (s *step) overdue(host string, sinceGrant time.Duration) bool {
	granted := s.leader.hosts.get(host).lastGrant.set
	return !granted || sinceGrant > s.TimingBound().AskInterval()+s.TimingBound().PetInterval*3/4
}

// mayFence reports whether powering the host off would stop no guest and would speed up a failover. That requires
// that the host's lease expired long enough ago for the host to have killed every instance that needs a lease.
func (s *step) mayFence(host string, sinceGrant time.Duration) bool {
	// After an outage of all switches, a live host needs time to find the new leader.
	t, ownSilence := s.TimingBound(), min(sinceGrant, s.now-s.leader.since)
	if s.state.Hosts[host].Service != plan.InService || ownSilence <= t.Lease+t.Grace()+t.drift() ||
		s.runsIsolated(host) != "" {
		return false
	}
	for name := range s.instancesOn(host) {
		if s.waitsForProof(s.state.Guests[name]) {
			return true
		}
	}
	return false
}

// StillFenced reports whether the Fence action f is still valid. The daemon must call it immediately before it powers
// the host off. Since f was emitted, the host may have come back and started guests, or the leader may have changed.
func (a Agent) StillFenced(f Fence) bool {
	granted := a.leader.hosts.get(f.Host).lastGrant.notBefore(f.AskedAt)
	return a.leader.leads && f.Term == a.leader.term && f.AskedAt >= a.leader.since && !granted
}

// waitsForProof reports whether guest g is blocked only because its instance on an unreachable host may still be alive.
// With proof that the instance is dead, g could start elsewhere, or g's move could finish.
func (s *step) waitsForProof(g replicated.Guest) bool {
	if _, moving := s.state.Moves[g.Name]; moving {
		return true
	}
	g.Owner = "" // plan as if the instance were already proved dead
	return g.WantRunning && s.choose(s.now, g).To != ""
}

func (s *step) fenceResult(e FenceResult) {
	if e.Restore {
		s.restore[e.Host] = true
	}
	if e.Off && s.Doubt(e) == "" {
		s.provedOff(e.Host, replicated.FencedOff, e.AskedAt, e.Detail)
	}
}

// provedOff declares the instances of a host dead, given evidence that the host was powered off at some time after
// askedAt. It ignores the evidence if the host has been granted a lease since askedAt, because the host may be on
// again. Fence devices can be slow, so each response is checked against the time of its own query.
func (s *step) provedOff(host string, proof replicated.Proof, askedAt time.Duration, detail string) {
	h := s.leader.hosts.get(host)
	if h.pendingGone != nil || !s.leader.leads || askedAt < s.leader.since {
		return
	}
	if h.lastGrant.notBefore(askedAt) {
		return
	}
	s.leader.hosts.edit(host).off = momentAt(askedAt)
	if instances := s.provedBy(proof, host); len(instances) > 0 {
		s.declareGone(replicated.HostGone{Host: host, Proof: proof, Instances: instances, Detail: detail})
	}
}

// knownOff reports whether a fence device or an operator has confirmed that the host is powered off, and the host has
// been granted no lease since.
func (a *Agent) knownOff(host string) bool {
	h := a.leader.hosts.get(host)
	return h.off.set && h.lastGrant.at < h.off.at
}

// switchOn restores redundancy by powering on the hosts that this daemon has fenced, even if it is no longer the
// leader. It first waits until the cluster state has recorded as stopped every instance for which the power-off is
// sufficient evidence. A host that an operator has meanwhile taken out of service stays off.
func (s *step) switchOn() {
	for _, host := range sortedKeys(s.restore) {
		switch {
		case s.state.Hosts[host].Service != plan.InService:
			delete(s.restore, host)
		case len(s.provedBy(replicated.FencedOff, host)) == 0:
			s.emitThrottled(SwitchOn{Host: host})
		}
	}
}

// CheckConfirmOff validates an operator's confirmation, made at time now, that the host is powered off. It returns the
// guests that may then fail over, or a refusal if the confirmation cannot be accepted. It always refuses on a follower.
func (a Agent) CheckConfirmOff(now time.Duration, host string, v Survey) (guests []string, _ *replicated.Refusal) {
	h, known := a.state.Hosts[host]
	switch {
	case !known:
		return nil, replicated.UnknownHost(host)
	case h.Role != replicated.Server:
		return nil, refuse(replicated.NotRunning,
			"host %s is a witness and runs no guests, so nothing needs confirming", host)
	case !a.leader.leads:
		return nil, refuse(replicated.NotAllowed, "host %s is not the leader: try again", a.cfg.Self)
	case host == a.cfg.Self:
		return nil, refuse(replicated.MayStillRun, "host %s is not off: it is the current leader", host)
	case a.contact(now, host):
		return nil, refuse(replicated.MayStillRun,
			"host %s was in contact %.1f s ago: check that you switched off the right host; "+
				"if you switched it off just now, try again in %v",
			host, max(0, a.sinceLastGrant(now, host)).Seconds(), a.TimingBound().stoppedAfter().Round(time.Second))
	}
	if guests = a.GuestsOn(host); len(guests) == 0 {
		return nil, refuse(replicated.NotRunning, "no guest can be running on host %s, so nothing needs confirming",
			host)
	}
	if refusal := a.unconfirmable(now, host, v); refusal != nil {
		return nil, refusal
	}
	return guests, nil
}

// offConfirmed treats an operator's confirmation like a fence device's reading of "off".
func (s *step) offConfirmed(e OffConfirmed) {
	if _, refusal := s.CheckConfirmOff(e.AskedAt, e.Host, e.Survey); refusal == nil {
		s.provedOff(e.Host, replicated.ConfirmedOff, e.AskedAt, "an operator confirmed that the host is off: "+e.Detail)
	}
}

func refuse(code replicated.Code, format string, args ...any) *replicated.Refusal {
	return &replicated.Refusal{Code: code, Text: fmt.Sprintf(format, args...)}
}
