package agent

import (
	"fmt"

	"bumpless/ha/replicated"
)

// reconcile compares the copies of this host with what the log says of them.
// Reads: state, lease, copies. Writes: starts, kills, resumes, proposals.
func (s *step) reconcile() {
	for _, c := range s.local.copies {
		if why := s.condemned(c); why != "" {
			s.again(KillGuest{Guest: c.Guest, Epoch: c.Epoch, Why: why})
		}
	}
	if !s.local.seen || !s.caughtUp() {
		return
	}
	for _, c := range s.local.copies {
		s.markIsolation(c)
	}
	s.endStrayGateways()
	for _, name := range sortedKeys(s.state.Guests) {
		g := s.state.Guests[name]
		m, moving := s.state.Moves[name]
		switch {
		case moving && m.From == s.cfg.Self:
			s.source(g, m)
		case moving && m.To == s.cfg.Self:
			s.destination(g, m)
		case g.Owner == s.cfg.Self && g.WantRunning:
			s.owner(g)
		default:
			s.leave(g, "it is not to run here")
		}
	}
}

// condemned says why a copy must be killed; "" to leave it alone.
func (s *step) condemned(c Observed) string {
	if s.lease.lapsed && !c.RunsIsolated {
		return "the host's lease ran out"
	}
	if !s.caughtUp() {
		return "" // the log may know more than this host does
	}
	g, known := s.state.Guests[c.Guest]
	switch {
	case !known:
		return "no such guest in this site"
	case c.Epoch > g.Epoch:
		return "" // created by a decision that this host has yet to see again
	case g.MayRun[s.cfg.Self] != c.Epoch:
		return fmt.Sprintf("the log gives this copy (epoch %d) no right to exist here", c.Epoch)
	}
	m, moving := s.state.Moves[c.Guest]
	switch {
	case moving && m.To == s.cfg.Self && c.Epoch == m.Epoch:
		return s.uselessIncoming(c, g, m)
	case moving && m.From == s.cfg.Self && c.Epoch == g.Instance:
		return ""
	case g.Owner != s.cfg.Self || c.Epoch != g.Instance:
		return "another copy is the one that is meant to run"
	}
	return s.ordered(g, c)
}

// owner: this host is to run the guest, and no move is on.
func (s *step) owner(g replicated.Guest) {
	if c, there := s.observed(g.Name, g.Instance); there {
		switch {
		case g.Paused():
			s.pause(c)
		case !g.Unpaused():
			s.resumeAfterMove(g, c)
		case g.Ended() == "": // else it runs only to shut itself down: see endsItself
			s.unpause(g, c)
		}
		return
	}
	if s.anyCopy(g.Name) || g.MayRun[s.cfg.Self] != g.Instance {
		return // an old copy is being killed, or this one is being started
	}
	if s.leadsUnleased() {
		s.leave(g, "its host leads and has had no lease for long: its watchdog may not work")
		return
	}
	// A copy is created once per epoch, and never for a decision that a
	// former daemon of this host may have carried out already.
	if g.InstanceIndex > s.lease.bootIndex && s.local.used[g.Name] < g.Instance && g.Ended() == "" {
		s.start(g)
		return
	}
	s.restart(g)
}

func (s *step) start(g replicated.Guest) {
	if !s.mayStart(s.now) {
		return
	}
	t := s.local.tries[g.Name]
	if s.now-t.last > s.cfg.Timing.RetryMax || !g.StartCause.Unplanned() {
		t.count = 0 // only losses in quick succession add up to a back-off
	}
	t.count, t.last = t.count+1, s.now
	s.local.tries[g.Name] = t
	s.burn(g.Name, g.Instance)
	s.local.starting[g.Name] = start{epoch: g.Instance}
	s.emit(StartGuest{Guest: g.Name, Epoch: g.Instance, NotAfter: s.lease.until})
}

// restart proposes a new instance on this host. If the guest keeps crashing, it backs off first; a requested restart
// is never delayed. A host that is out of service gives the guest up instead.
func (s *step) restart(g replicated.Guest) {
	if s.state.Hosts[s.cfg.Self].Service != replicated.InService {
		s.leave(g, "its copy has died and the host is out of service")
		return
	}
	if refusal := s.state.CanRestart(g); refusal != nil {
		s.leave(g, "its copy has died, and it cannot be started here again: "+refusal.Text)
		return
	}
	t := s.local.tries[g.Name]
	crashed := s.state.NextStartCause(g, s.cfg.Self).Unplanned()
	if crashed && t.count > 1 && s.now-t.last < s.cfg.Timing.backOff(t.count-1) {
		return
	}
	if !s.mayStart(s.now) {
		return
	}
	if t.failed >= startsBeforeLeaving && g.DiskHost == "" {
		s.leaveUnfit(g, t.why)
		return
	}
	s.propose(key("restart", g.Name, g.Epoch), replicated.Command{Assign: &replicated.Assign{Guest: g.Name, To: s.cfg.Self, Epoch: g.Epoch,
		Reason: "its previous instance on this host has ended"}})
}

// startsBeforeLeaving: what a host lacks, such as a disk's path or a network, another one may have.
const startsBeforeLeaving = 3

func (s *step) leaveUnfit(g replicated.Guest, why string) {
	s.reportStopped(g, replicated.ReportStopped{Reason: "it could not be started here: " + why, StartFailed: true})
}

// leave tells the log that no copy is here, once that is so, for good.
func (s *step) leave(g replicated.Guest, why string) {
	s.reportStopped(g, replicated.ReportStopped{Reason: why})
}

func (s *step) reportStopped(g replicated.Guest, c replicated.ReportStopped) {
	tag, may := g.MayRun[s.cfg.Self]
	if !may || s.anyCopy(g.Name) {
		return
	}
	s.burn(g.Name, tag)
	c.Host, c.Guest, c.Epoch, c.Reason = s.cfg.Self, g.Name, tag, replicated.Clip(c.Reason)
	s.propose(key("stopped", g.Name, tag), replicated.Command{ReportStopped: &c})
}

// resumeAfterMove continues a copy that a finished move left paused here,
// when the log has said that this copy is the one to run.
func (s *step) resumeAfterMove(g replicated.Guest, c Observed) {
	m, ok := s.state.FindMove(g.LastMove)
	if c.Status != Paused || !ok || m.From != s.cfg.Self || m.Outcome == replicated.Moved || s.gateLive(m.ID) || !s.mayStart(s.now) {
		return
	}
	s.resume(g, m)
}

// resumeWithin bounds one attempt to continue a source: 1-18 ms were measured.
const resumeWithin = repeatEvery

// resume gives out one attempt at a time; see resuming.
func (s *step) resume(g replicated.Guest, m replicated.Move) {
	end := s.now + resumeWithin
	if c, _ := s.observed(g.Name, g.Instance); !c.RunsIsolated {
		end = min(end, s.lease.until)
	}
	s.again(ResumeSource{Guest: g.Name, Epoch: g.Instance, Move: m.ID, NotAfter: end})
}

// resuming: an attempt to continue this copy may still be open. `cont` also
// restarts a source that has committed, so that no move begins meanwhile.
func (s *step) resuming(g replicated.Guest) bool {
	at, ok := s.sent[ResumeSource{Guest: g.Name, Epoch: g.Instance}.Key()]
	return ok && s.now <= at+resumeWithin
}
