package agent

import (
	"cmp"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// checkLease sets the flag lapsed, which makes the agent kill its instances, once the lease has expired and was not
// renewed in time. It clears the flag when the host has a lease again and every instance that needed the old lease is
// dead. A daemon that has held a lease waits for Timing.Grace after its expiry. A daemon that has never held one waits
// for one lease duration before it kills the instances of the previous daemon (see the package comment). Either the
// saved timing or the replayed state may be outdated, so the longer lease of the two applies.
func (s *step) checkLease() {
	end := s.startedAt + max(s.cfg.Timing.Lease, s.siteTiming().Lease)
	if s.lease.granted {
		end = s.lease.until + s.lease.timing.Grace()
	}
	if s.now >= end && !s.lease.lapsed {
		s.lapse()
	}
	for _, c := range s.local.instances {
		if s.lease.lapsed && !c.RunsIsolated {
			s.noteLeaseKill(c.Guest, c.Epoch)
		}
	}
	if s.lease.lapsed && !s.needsLease() && s.leased(s.now) {
		s.lease.lapsed = false
	}
}

func (s *step) lapse() {
	s.lease.lapsed = true
	for _, c := range s.local.instances {
		s.local.guests.edit(c.Guest).tries = tries{} // a kill for a lost lease does not count as a crash
	}
}

// askLease requests a lease once per askInterval. It repeats an unanswered request after askRetryInterval, because
// the leader may have died. A newly elected leader asks immediately, because the election may have used up most of
// its lease.
func (s *step) askLease(elected bool) {
	again := s.lease.lastAsk + s.lease.timing.askRetryInterval(cmp.Or(s.lease.counted, s.lease.timing.Lease))
	if s.lease.asked && s.now < max(s.lease.nextAsk, again) && !elected {
		return
	}
	s.lease.asked, s.lease.lastAsk, s.lease.nextAsk = true, s.now, s.now
	s.emit(AskLease{AskedAt: s.now, WatchdogTimeout: s.watchdog.timeout, Applied: s.state.Site.ID})
}

// leaseReply processes the leader's response. The lease counts from the time of the request, so delays in the network
// and on the leader shorten it.
func (s *step) leaseReply(e LeaseReply) {
	if !s.lease.asked || e.AskedAt > s.lease.lastAsk || e.AskedAt < s.startedAt {
		return // the response is for a previous daemon's request
	}
	if s.lease.refused = e.Why; !e.Granted {
		return // askLease retries soon; an election may be in progress
	}
	timing := s.cfg.Timing.With(e.Terms.Timing)
	lease := timing.Lease
	if e.Terms.Timing.Check() != nil || e.AskedAt+lease <= s.now {
		return // the grant is malformed or expired in transit
	}
	if s.followNewer(e.Log); e.Log.ID != s.log.ID {
		return // the leader belongs to a log that this host has given up
	}
	s.checkLease() // detect an expired lease before renewing it
	if !s.lease.granted {
		s.lease.granted, s.lease.bootIndex = true, e.Index
	}
	s.lease.counted = lease
	s.lease.nextAsk = max(s.lease.nextAsk, e.AskedAt+askInterval(lease))
	s.lease.needIndex = max(s.lease.needIndex, e.Index)
	if until := e.AskedAt + lease; until >= s.lease.until { // otherwise keep the longer lease and its terms
		s.lease.until, s.lease.timing, s.lease.maxWatchdogTimeout = until, timing, e.Terms.MaxWatchdogTimeout
	}
}

// renewPermit sends this host's lease status (a Permit) to the process that pets the watchdog. It does so whenever the
// status changes, and on every tick to show that the daemon is alive. A new lease is withheld until the guest instances
// have been listed once, and for as long as instances from an expired lease are still alive.
func (s *step) renewPermit(tick bool) {
	p, t := s.watchdog.permit, s.lease.timing
	if s.leased(s.now) && !s.lease.lapsed && s.local.seen {
		p = Permit{
			Until:       s.lease.until,
			KillAt:      s.lease.until + t.Grace(),
			Timeout:     t.WatchdogTimeout,
			MaxTimeout:  s.lease.maxWatchdogTimeout,
			PetInterval: t.PetInterval,
		}
	}
	if tick || p != s.watchdog.permit {
		s.watchdog.permit = p
		s.emit(p)
	}
}

// leadsUnleased reports whether this host is the leader but has had no lease for longer than one lease duration.
// No other host can declare the leader stopped, so such a leader must release its guests itself.
func (s *step) leadsUnleased() bool {
	lease := s.TimingBound().Lease
	return s.leader.leads && s.now-s.leader.since > lease && s.now-s.lease.until > lease
}

// leaseRequested grants a lease if a quorum has confirmed this leader and no pending command contradicts the grant.
func (s *step) leaseRequested(e LeaseRequested) {
	refuse := func(why string) { s.emit(RefuseLease{Host: e.Host, AskedAt: e.AskedAt, Why: why}) }
	h, known := s.state.Hosts[e.Host]
	led := s.leader.hosts.get(e.Host)
	pending, booting := led.pendingGone != nil, led.booting != nil
	stranger := s.refuseSender(e)
	switch {
	case !s.leader.leads || !e.Verified:
		refuse("host " + s.cfg.Self + " is not the leader or has no quorum")
	case !known || h.Role != replicated.Server:
		refuse("no server is named " + e.Host)
	case h.Service == plan.Removed:
		refuse("host " + e.Host + " was removed from the site")
	case stranger != "":
		refuse(stranger)
	case pending:
		refuse("host " + e.Host + " is being declared stopped")
	case booting || h.Boot != e.Sender.Boot:
		refuse(s.admitBoot(e, h))
	default:
		s.leader.hosts.edit(e.Host).lastGrant = momentAt(s.now)
		s.emit(GrantLease{
			Host:    e.Host,
			AskedAt: e.AskedAt,
			Index:   max(e.Index, s.state.Index),
			Terms:   s.terms(e.WatchdogTimeout),
			Log:     s.state.Site.Lineage,
		})
	}
}
