package agent

import (
	"cmp"
	"time"

	"bumpless/ha/replicated"
)

// checkLease turns a lease that was lost for good into lapsed, and ends lapsed when
// the last copy that needs a lease is dead. A daemon that never had a lease waits for
// one as long as a lease lasts before it kills what a former daemon left (see the
// package comment); one that had a lease waits for Timing.Grace. Either the saved timing
// or the replayed state may be outdated, so the longer lease of the two counts.
func (s *step) checkLease() {
	end := s.born + max(s.cfg.Timing.Lease, s.siteTiming().Lease)
	if s.lease.granted {
		end = s.lease.until + s.lease.timing.Grace()
	}
	if s.now >= end && !s.lease.lapsed {
		s.lease.lapsed = true
		for _, c := range s.local.copies {
			delete(s.local.tries, c.Guest) // it is killed for the lease, and has not crashed
		}
	}
	if s.lease.lapsed && !s.needsLease() && s.leased(s.now) {
		s.lease.lapsed = false
	}
}

// askLease asks at every askInterval of what it counts; a request that is not answered is repeated
// after askAgain, since the leader may have died with it. A host that is the
// leader as of now asks at once: its election may have taken most of its lease.
func (s *step) askLease(elected bool) {
	again := s.lease.lastAsk + s.lease.timing.askAgain(cmp.Or(s.lease.counted, s.lease.timing.Lease))
	if s.lease.asked && s.now < max(s.lease.nextAsk, again) && !elected {
		return
	}
	s.lease.asked, s.lease.lastAsk, s.lease.nextAsk = true, s.now, s.now
	s.emit(AskLease{AskedAt: s.now, WatchdogTimeout: s.watchdog.timeout})
}

// leaseReply counts the lease from the moment of asking: what the network and
// the leader took is the asker's loss.
func (s *step) leaseReply(e LeaseReply) {
	if !s.lease.asked || e.AskedAt > s.lease.lastAsk || e.AskedAt < s.born {
		return // not an answer to this daemon
	}
	if s.lease.refused = e.Why; !e.Granted {
		return // asked again soon: the leader may be being elected
	}
	timing := s.cfg.Timing.With(e.Terms.Timing)
	lease := timing.Lease
	if e.Terms.Timing.Check() != nil || e.AskedAt+lease <= s.now {
		return // malformed, or ran out on its way
	}
	had := s.leased(s.now)
	s.checkLease() // a lease lost just before must be seen before it is renewed
	if !s.lease.granted {
		s.lease.granted, s.lease.bootIndex = true, e.Index
	}
	s.lease.counted = lease
	s.lease.nextAsk = max(s.lease.nextAsk, e.AskedAt+askInterval(lease))
	s.lease.needIndex = max(s.lease.needIndex, e.Index)
	previous := s.lease.timing
	if until := e.AskedAt + lease; until >= s.lease.until { // else a longer lease is still held, with its own terms
		s.lease.until, s.lease.timing, s.lease.maxWatchdogTimeout = until, timing, e.Terms.MaxWatchdogTimeout
	}
	// Without a lease, the last pet had no limit. With another timing, the next tick may come too late for the
	// timeout that the watchdog runs with.
	if !had || s.lease.timing != previous {
		s.petWatchdog()
	}
}

// petWatchdog pets or withholds: once per tick, with the first lease after none, and when the timing changes.
func (s *step) petWatchdog() {
	limit, why := s.mayPet(s.now)
	if why != "" {
		s.emit(WithholdWatchdog{Why: why})
		return
	}
	pet := PetWatchdog{NotAfter: limit, Timeout: s.lease.timing.WatchdogTimeout}
	if limit == 0 {
		s.watchdog.guards, s.watchdog.unlimitedAt = false, s.now
	} else {
		pet.MaxTimeout = s.lease.maxWatchdogTimeout
	}
	pet.Confirm = limit != 0 && !s.watchdog.guards || s.watchdog.timeout != pet.Timeout
	s.emit(pet)
}

// mayPet gives the limit of a pet (0: none), or why there must be none.
func (a Agent) mayPet(now time.Duration) (limit time.Duration, why string) {
	switch {
	case !a.local.seen:
		return 0, "the guests of a former daemon have not been looked for yet"
	case !a.needsLease() && !a.leased(now):
		return 0, ""
	case a.needsLease() && a.lease.lapsed:
		return 0, "the lease was lost and guests are still alive"
	case !a.leased(now) && a.lease.granted:
		return 0, "the lease has run out, and a new one is asked for"
	case !a.leased(now):
		return 0, "guests are alive and no lease has been granted yet"
	}
	// With a lease also when no copy is alive: one may be started before this
	// order is carried out.
	return a.lease.until, ""
}

// leadsUnleased: this host leads, and could grant itself a lease, but has had none for
// longer than one lasts. Nobody declares a leader stopped: it gives its guests away.
func (s *step) leadsUnleased() bool {
	lease := s.TimingBound().Lease
	return s.leader.leads && s.now-s.leader.since > lease && s.now-s.lease.until > lease
}

// leaseRequested (at the leader) grants a lease that is confirmed by a quorum
// and that no open proof contradicts.
func (s *step) leaseRequested(e LeaseRequested) {
	refuse := func(why string) { s.emit(RefuseLease{Host: e.Host, AskedAt: e.AskedAt, Why: why}) }
	h, known := s.state.Hosts[e.Host]
	_, pending := s.leader.pendingGone[e.Host]
	_, booting := s.leader.booting[e.Host]
	switch {
	case !s.leader.leads || !e.Verified:
		refuse(s.cfg.Self + " does not lead a quorum")
	case !known || h.Role != replicated.Server:
		refuse("no server is named " + e.Host)
	case h.Service == replicated.Removed:
		refuse("host " + e.Host + " was removed from the site")
	case pending:
		refuse("host " + e.Host + " is being declared stopped")
	case booting || h.Boot != e.Boot:
		refuse(s.admitBoot(e, h))
	default:
		s.leader.lastGrant[e.Host] = s.now
		s.emit(GrantLease{Host: e.Host, AskedAt: e.AskedAt, Index: max(e.Index, s.state.Index), Terms: s.terms(e.WatchdogTimeout)})
	}
}
