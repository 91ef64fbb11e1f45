package agent

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// StartAlone asks the daemon to start a guest while this host has no quorum. The permission to do so (a Claim) is
// stored on this host's disk. The daemon starts nothing if the clock has passed NotAfter or another process of the
// guest exists on this host. The start needs neither a lease nor the watchdog. The daemon must set the flags
// Observed.RunsIsolated and Observed.StartedAlone before the process exists, and always responds with GuestStarted.
type StartAlone struct {
	Claim    Claim
	NotAfter time.Duration
	Number   uint64 // as in StoreClaim
}

// Key implements Action.
func (a StartAlone) Key() string { return key("start-alone", a.Claim.Guest, a.Number) }

// Probe looks for evidence that this host's right to start a guest without a quorum (a Claim), stored before a reboot,
// is no longer valid. That is the case after an operator's confirm-off, after a recovery of the cluster, and if the
// disk was restored from a backup. The daemon listens on the station bus for another instance of the guest, and asks
// each host that it reaches for Agent.Objection. It always responds with Probed. The agent probes before it starts the
// guest, and then continuously until it has reached a quorum.
//
// An objection is authenticated, and removes the claim. Anybody on the station bus can forge a frame, so a frame only
// delays a start. Sustained frames also kill the local instance, and mark the claim as contested.
type Probe struct {
	Claim  Claim
	Number uint64 // as in StoreClaim
}

// Key implements Action.
func (a Probe) Key() string { return key("probe", a.Claim.Guest, a.Number) }

// Probed is the daemon's response to a Probe action: the result of searching for another instance of the guest.
type Probed struct {
	Guest string
	// At is when the daemon stopped listening.
	At time.Duration
	// Hardware identifies this machine. See replicated.AdmitBoot.
	Hardware []string
	// Rival is another host's objection to the claim, or "".
	Rival string
	// Sighted is true if a frame from one of the guest's addresses arrived from the station bus.
	Sighted bool
	// BootTime is the longest silence of a guest that another host is restarting. Only a longer silence shows that the
	// sender of earlier frames has gone.
	BootTime time.Duration
	// Err is the reason why the daemon could not listen for the whole time, or "".
	Err string
}

func (Probed) event() {}

// Frames from a guest's addresses are sustained once sustainedSightings probes have received a frame. The agent waits
// for sightingInterval after each of these probes, so that a burst counts once.
const (
	sustainedSightings = 5
	sightingInterval   = 500 * time.Millisecond
)

// Objection returns the reason why another host must no longer use its stored permission (Claim) to start a guest
// without a quorum, or "" if this host knows of no such reason. Objection itself works without a quorum.
func (a Agent) Objection(c Claim) string {
	runs := slices.ContainsFunc(a.local.instances, func(o Observed) bool {
		return o.Guest == c.Guest && o.Status == Running
	})
	if own := a.local.guests.get(c.Guest).claim; runs || own.Site == c.Site && own.Epoch > c.Epoch {
		return fmt.Sprintf("host %s has taken the guest over", a.cfg.Self)
	}
	return c.contradictedBy(a.state)
}

// contradictedBy returns the reason why a newer cluster state shows that c, a stored permission to start a guest
// without a quorum, is no longer valid. Otherwise it returns "".
func (c Claim) contradictedBy(s replicated.State) string {
	g := s.Guests[c.Guest]
	_, may := g.MayRun[c.Host]
	recovered := slices.Contains(s.Site.Replaced, c.Site)
	switch {
	case recovered && (g.MayRun[c.Host] != c.Epoch || c.Policy.Exceeds(g.Policy)):
		return "the cluster was recovered without this host"
	case !recovered && (s.Site.ID != c.Site || s.Index <= c.Index):
		return ""
	case !may || g.Owner != c.Host:
		return "the cluster has taken the guest from this host"
	case !g.WantRunning:
		return "a user has stopped the guest"
	}
	return ""
}

// useClaims runs when this host has no quorum. It starts each guest that the host has stored permission to start
// without a quorum.
func (s *step) useClaims() {
	for _, name := range sortedKeys(s.local.guests) {
		v := s.local.guests.get(name)
		c := v.claim
		rebooted := c.Boot != s.cfg.Boot
		switch {
		case c.Contested && v.unsure && !s.caughtUp():
			s.storeClaim(c) // the write may have failed
		case v.unsure || c.Epoch == 0 || c.Host != s.cfg.Self || rebooted && c.Policy != plan.Pinned:
		case s.rivalOf(name) != "" || s.abandonsInherited():
			// Keep the stored permission to start the guest while an instance exists, so that a restarted daemon checks
			// again whether the guest also runs on another host.
			if !s.anyInstance(name) {
				s.storeClaim(Claim{Guest: name})
			}
		case rebooted && v.sightings >= sustainedSightings && !c.Contested && !s.caughtUp():
			c.Contested = true
			s.storeClaim(c)
		default:
			if rebooted {
				s.probe(c)
			}
			if until := s.mayStartAloneUntil(name); s.now < until {
				s.startAlone(c, until)
			}
		}
	}
}

// mayStartAloneUntil returns the time until which this host may start the guest without a quorum, or 0 if it may not.
// That requires that the host's lease and the grace period after it have ended. A host with a lease proposes a new
// instance through Raft instead. See restart.
func (s *step) mayStartAloneUntil(guest string) time.Duration {
	switch v := s.local.guests.get(guest); {
	case v.unsure || v.claim.Epoch == 0 || !s.lease.lapsed || s.leased(s.now) || s.log.inherited:
		return 0
	case v.claim.Boot != s.cfg.Boot:
		return v.clearUntil
	}
	return s.now + s.cfg.Timing.Lease
}

// rivalOf returns the evidence that this host is no longer permitted to start the guest without a quorum, or "". A host
// whose cluster state is up to date needs no such evidence, because it follows that state.
func (s *step) rivalOf(guest string) string {
	v := s.local.guests.get(guest)
	switch {
	case v.claim.Epoch == 0 || s.caughtUp():
		return ""
	case v.rival != "":
		return v.rival
	}
	return v.claim.contradictedBy(s.state)
}

// rivalKillReason returns the reason to kill an instance that this host started without a quorum after a reboot, if the
// host's stored permission for that start has turned out to be invalid or is contested. Otherwise it returns "".
func (s *step) rivalKillReason(c Observed) string {
	if !c.StartedAlone || !s.Probes(c.Guest) {
		return ""
	}
	if s.local.guests.get(c.Guest).sightings >= sustainedSightings {
		return "another station keeps sending from the guest's address on the station bus"
	}
	return s.rivalOf(c.Guest)
}

// Probes reports whether the daemon should keep looking for another instance of the guest. See Probe.
func (a Agent) Probes(guest string) bool {
	c := a.local.guests.get(guest).claim
	return c.Epoch != 0 && c.Boot != a.cfg.Boot
}

// Contested reports whether frames of another station keep this host from starting the guest without a quorum.
func (a Agent) Contested(guest string) bool {
	v := a.local.guests.get(guest)
	runs := slices.ContainsFunc(a.local.instances, func(o Observed) bool { return o.Guest == guest })
	return v.claim.Contested && v.clearUntil == 0 && !runs
}

func (s *step) probe(c Claim) {
	v := s.local.guests.edit(c.Guest)
	if v.probing || s.now < v.probeAt {
		return
	}
	v.probing = true
	v.actions++
	s.emit(Probe{Claim: c, Number: v.actions})
}

func (s *step) probed(e Probed) {
	v := s.local.guests.edit(e.Guest)
	v.probing, v.clearUntil = false, 0
	switch {
	case !s.Probes(e.Guest): // the permission to start the guest was confirmed or withdrawn during the search
	case e.Rival != "":
		v.rival = e.Rival
	case e.Sighted:
		v.sightings++
		v.quietSince, v.probeAt = 0, s.now+sightingInterval
	case e.Err != "" || !v.claim.StoredBy(e.Hardware):
		v.quietSince, v.probeAt = 0, s.now+repeatInterval
	default:
		v.quietSince = cmp.Or(v.quietSince, e.At)
		gone := e.At-v.quietSince >= e.BootTime
		if gone {
			v.sightings = 0
		}
		if gone || !v.claim.Contested {
			v.clearUntil = e.At + s.cfg.Timing.Lease
		}
	}
}

// startAlone starts the guest named in c without a quorum, unless the guest already has an instance on this host. If
// the guest keeps crashing, the start is delayed.
func (s *step) startAlone(c Claim, notAfter time.Duration) {
	if s.anyInstance(c.Guest) {
		return
	}
	t := &s.local.guests.edit(c.Guest).tries
	if t.count > 1 && s.now-t.last < s.cfg.Timing.backOff(t.count-1) {
		return
	}
	if s.now-t.last > s.cfg.Timing.RetryMax {
		t.count = 0
	}
	t.count, t.last, t.neverRan = t.count+1, s.now, 0
	s.useEpoch(c.Guest, c.Epoch)
	s.local.guests.edit(c.Guest).starting = start{epoch: c.Epoch, alone: true}
	v := s.local.guests.edit(c.Guest)
	v.actions++
	s.emit(StartAlone{Claim: c, NotAfter: notAfter, Number: v.actions})
}
