package agent

import (
	"time"

	"bumpless/ha/replicated"
)

// A recovery (`site recover`) or a restore from a backup gives the site a new Raft log. Hosts that were absent still
// have the superseded log, and may even form a quorum of it. These rules make the new log win:
//
//   - A lease is valid only between hosts of one log. A host whose log changes loses its lease at once.
//   - A host keeps an instance from an earlier log only if the new log allows exactly that instance. If the host cannot
//     find that out within the failover delay, it kills the instance.
//   - The new log starts no guest until the leases of the earlier log have ended. See replicated.SettleLog.

// LogChanged reports which Raft log this host belongs to. The daemon sends it at startup if the host has a log, and
// whenever the host joins, recovers or gives up a log.
type LogChanged struct{ Log replicated.Lineage }

func (LogChanged) event() {}

// logState is what this daemon knows about the Raft log that its host belongs to.
type logState struct {
	replicated.Lineage
	since time.Duration // when this daemon learned of the log
	// inherited is true if this host may have instances or claims from another log, and has not yet compared them with
	// an up-to-date state of this log.
	inherited bool
}

// follow makes l the log that this host belongs to.
func (s *step) follow(l replicated.Lineage) {
	if l.ID == s.log.ID {
		return
	}
	changed := s.log.ID != ""
	inherited := changed
	for _, v := range s.local.guests {
		inherited = inherited || v.claim.Epoch != 0 && v.claim.Site != l.ID
		v.released = 0 // a report to the earlier log has no effect on l
	}
	// The host that recovered the log keeps its instances, because l continues the entries that allowed them.
	s.log = logState{Lineage: l, since: s.now, inherited: inherited && l.Host != s.cfg.Self}
	if changed {
		s.lease = leaseState{timing: s.lease.timing}
		s.lapse()
	}
}

// followNewer follows the log of a state or a lease that has overtaken the event LogChanged.
func (s *step) followNewer(l replicated.Lineage) {
	if s.log.ID == "" || l.Supersedes(s.log.Lineage) {
		s.follow(l)
	}
}

// abandonsInherited reports whether the instances and claims from an earlier log have waited too long for the new log
// to confirm them. The new log may start those guests by now.
func (s *step) abandonsInherited() bool {
	return s.log.inherited && s.now-s.log.since >= s.TimingBound().FailoverDelay()
}

// revoked reports whether the cluster state has taken instance c from this host. Even an outdated state proves that,
// because no instance is allowed again.
func (s *step) revoked(c Observed) bool {
	g := s.state.Guests[c.Guest]
	return s.state.Site.ID == s.log.ID && c.Epoch <= g.Epoch && g.MayRun[s.cfg.Self] < c.Epoch &&
		!s.state.IsStandby(c.Guest, c.Epoch)
}

// haltedByLostCommand reports whether the guest's current instance c is halted for a reason that only an earlier log
// knew. That reason may be a move that has handed the guest over, so the instance is restarted instead of resumed.
func (s *step) haltedByLostCommand(g replicated.Guest, c Observed) bool {
	_, aborted := s.abortedMove(g)
	return c.Status == Paused && g.SurvivedRecovery() && !aborted &&
		s.local.guests.get(g.Name).starting.epoch != c.Epoch
}

// forgetForeignEpochs forgets the epochs of g that only another log has allocated, because this log may allocate them
// again. The host's cluster state must be up to date.
func (s *step) forgetForeignEpochs(g replicated.Guest) {
	if l := s.local.guests.edit(g.Name); l.used > g.Epoch {
		l.used, l.ran = g.Epoch, 0
	}
}

// settleLog runs on the leader. It allows starts once the failover delay has passed since a bootstrap or a recovery.
// The instances from a lost log can get no new lease, so they are dead by then.
func (s *step) settleLog() {
	if s.state.Site.Settled() {
		return
	}
	// The lost log may have used this host's saved timing.
	if s.now-s.log.since >= max(s.TimingBound().FailoverDelay(), s.cfg.Timing.FailoverDelay()) {
		s.proposeHere("settle-log", replicated.Command{SettleLog: &replicated.SettleLog{ID: s.state.Site.ID}})
	}
}

// refuseSender returns the reason why the sender of a lease request does not belong to the leader's log, or "".
func (s *step) refuseSender(e LeaseRequested) string {
	site := s.state.Site
	switch {
	case s.state.Retired(e.Host, e.Sender):
		return replicated.RetiredText(e.Host)
	case e.Sender.Log.Conflicts(site.Lineage):
		return "host " + e.Host + " has another Raft log than the leader"
	case !site.Settled() && e.Applied != site.ID:
		// The host may run instances that the new log does not know. A lease would keep them alive.
		return "host " + e.Host + " has not received the site's new Raft log yet"
	}
	return ""
}
