package replicated

import (
	"cmp"
	"fmt"
	"maps"

	"bumpless/ha/plan"
)

// roleMayForce is the role that may override safety checks, for example to move a guest whose redundant partner is not
// known to be running. In IEC 62351-8 an ENGINEER may change settings that affect protection, and an OPERATOR may not.
const roleMayForce = "ENGINEER"

func (s *State) assign(c Assign, command Command) (uint64, *Refusal) {
	by := command.By
	g, ok := s.Guests[c.Guest]
	if !ok {
		return 0, UnknownGuest(c.Guest)
	}
	if c.Epoch != g.Epoch {
		return 0, staleEpoch(g, c.Epoch)
	}
	if m, moving := s.Moves[c.Guest]; moving {
		return 0, refuse(Moving, "guest %s is being moved from %s to %s (move %s)", c.Guest, m.From, m.To, m.ID)
	}
	if !s.Site.Settled() {
		return 0, refuse(MayStillRun, "guest %s may still run under an earlier Raft log: "+
			"no guest starts until the failover delay has passed", c.Guest)
	}
	if !g.WantRunning {
		return 0, refuse(NotRunning, "cannot start guest %s: a user has stopped it", c.Guest)
	}
	for _, host := range sortedKeys(g.MayRun) {
		if host != c.To {
			return 0, refuse(MayStillRun,
				"guest %s may still run on host %s: it cannot start elsewhere until it is proved stopped", c.Guest, host)
		}
		if by.Name != c.To {
			return 0, refuse(MayStillRun, "guest %s may still run on host %s: only that host can restart it",
				c.Guest, host)
		}
	}
	if refusal := g.diskAllows(c.To); refusal != nil {
		return 0, refusal
	}
	if refusal := s.canStart(g, c); refusal != nil {
		return 0, refusal
	}
	s.noteFirmwareGap(g, c.To, by)
	if c.Retry {
		g.keepStartCause()
	}
	g.StartCause, g.PendingCause = s.NextStartCause(g, c.To), ""
	g.Epoch++
	if c.NeverRan && len(g.MayRun) > 0 {
		g.undoStart(s.Index)
	}
	g.disksAtStart(c.To, s.Index, by)
	g.Owner, g.Instance, g.InstanceIndex = c.To, g.Epoch, s.Index
	g.MayRun = map[string]uint64{c.To: g.Instance}
	g.LastMove, g.FailedMoves = "", 0
	g.useLatestDefinition()
	s.Guests[c.Guest] = g
	s.Generation++
	s.note(by, Event{Kind: EventGuestAssigned, Guest: c.Guest, Host: c.To, Cause: g.StartCause,
		Text: withReason(fmt.Sprintf("guest %s will start on host %s (epoch %d)", c.Guest, c.To, g.Epoch), c.Reason)})
	return g.Epoch, nil
}

func (s *State) beginMove(c BeginMove, command Command) (uint64, *Refusal) {
	by, force := command.By, command.Force
	g, ok := s.Guests[c.Guest]
	if !ok {
		return 0, UnknownGuest(c.Guest)
	}
	cause := cmp.Or(c.Cause, plan.CauseUser)
	if refusal := s.checkMoveCause(cause, by); refusal != nil {
		return 0, refusal
	}
	if refusal := s.canLeave(g, c); refusal != nil {
		return 0, refusal
	}
	if c.Epoch != g.Epoch {
		return 0, staleEpoch(g, c.Epoch)
	}
	if c.Generation != 0 && c.Generation != s.Generation {
		return 0, refuse(Stale, "cannot move %s to host %s: the site has changed since the move was planned",
			g.Name, c.To)
	}
	set := plan.AnyObstacle
	if by.Role != RoleHost {
		set &^= plan.Lacking // the user's host has just asked the destination, so its answer is newer than the report
	}
	if refusal := s.canTake(g, s.moveFit(c.To, g), set); refusal != nil {
		return 0, refusal
	}
	if refusal := s.mayMoveBeside(g, c.To, by); refusal != nil {
		return 0, refusal
	}
	if cause == plan.CauseSeparate && s.PartnerOn(g.Owner, g) == "" {
		return 0, refuse(Stale, "guest %s no longer shares host %s with a partner", g.Name, g.Owner)
	}
	// A user may move a guest to any host. The leader moves a guest to a host with degraded hardware only if the guest
	// cannot stay where it is.
	h := s.Hosts[c.To]
	if by.Role == RoleHost && (h.Health.State == plan.Failing || h.Health.Bad() && cause.Optional()) {
		return 0, refuse(Unhealthy, "cannot move %s automatically: host %s is %s", g.Name, c.To, h.Health)
	}
	if refusal := s.mayMoveToReplica(g, c.To, force, by); refusal != nil {
		return 0, refusal
	}
	b, warm := s.Standbys[g.Name]
	switch {
	case warm && b.ID == c.ID && b.To == c.To:
		g.LastStandby = EndedStandby{} // the standby has the guest's newest epoch
		s.removeStandby(g.Name)
	case c.ID == b.ID || c.ID == g.LastStandby.ID:
		return 0, refuse(Stale, "the standby of guest %s has changed: try again", g.Name)
	default:
		warm = false
		g.Epoch++
	}
	g.Disks.BeforeStart = nil
	g.MayRun[c.To] = g.Epoch
	s.Guests[c.Guest] = g
	m := Move{
		ID:        c.ID,
		Guest:     c.Guest,
		From:      g.Owner,
		To:        c.To,
		Epoch:     g.Epoch,
		Index:     s.Index,
		Standby:   warm,
		BudgetMs:  g.BudgetMs,
		Phase:     Preparing,
		Cause:     cause,
		Retry:     c.Retry,
		Reason:    c.Reason,
		By:        by,
		Replicate: s.Replicates(g),
	}
	if warm {
		m.StandbyIndex = b.Index
	}
	if o := s.Hosts[m.From].Override; o.Covers(m.Guest) {
		m.Override = o
	}
	s.Moves[c.Guest] = m
	text := fmt.Sprintf("move %s of guest %s from %s to %s begins", m.ID, m.Guest, m.From, m.To)
	if warm {
		text += " from its standby"
	}
	if m.Retry {
		text += " again over the remaining LAN"
	}
	if m.Reason != "" {
		text += ": " + m.Reason
	}
	s.note(by, m.event(EventMoveBegun, text))
	return g.Epoch, nil
}

// canLeave returns a refusal unless g runs on exactly one host, which is not the destination, and may be moved now.
func (s *State) canLeave(g Guest, c BeginMove) *Refusal {
	if m, moving := s.Moves[g.Name]; moving {
		return refuse(Moving, "guest %s is being moved from %s to %s (move %s): wait until that move has ended",
			g.Name, m.From, m.To, m.ID)
	}
	if _, used := s.FindMove(c.ID); used {
		return refuse(Stale, "the move ID %s has already been used", c.ID)
	}
	if g.Owner == c.To && c.To != "" {
		return refuse(AlreadyExists, "guest %s is already on host %s", g.Name, c.To)
	}
	if tag, there := g.MayRun[g.Owner]; !g.WantRunning || !there || tag != g.Instance || len(g.MayRun) != 1 {
		if !g.WantRunning && len(g.MayRun) == 0 {
			return refuse(NotRunning, "guest %s is off: run `bumpless guest start %s` first", g.Name, g.Name)
		}
		return refuse(NotRunning,
			"cannot move %s: it is not known to run on exactly one host; see `bumpless guest show %s`",
			g.Name, g.Name)
	}
	if g.Tied() {
		return refuse(HostDevice, "guest %s uses a device of host %s, so it cannot move while it runs: "+
			"run `bumpless guest stop %s`, then `bumpless guest start %s` once host %s is out of service",
			g.Name, g.Owner, g.Name, g.Name, g.Owner)
	}
	if g.Restarts() {
		return refuse(NotRunning, "guest %s is being restarted: repeat the move when it is running again", g.Name)
	}
	// Two guests of one redundancy group never move at the same time, even with --force.
	for _, p := range s.partners(g) {
		if m, moving := s.Moves[p.Name]; moving {
			return refuse(PartnerMoving,
				"cannot move %s: its partner %s in group %s is being moved (move %s); try again when that move has ended",
				g.Name, p.Name, g.Group, m.ID)
		}
	}
	return nil
}

// FreeMiB returns the free guest memory on a host in MiB, not counting the guest named except. The result is negative
// if the host is overcommitted.
func (s State) FreeMiB(host, except string) int {
	f := s.Fit(host, Guest{GuestSpec: GuestSpec{Name: except}})
	return f.Has.MemoryMiB - f.UsedMiB
}

// partners returns the other guests in g's redundancy group, sorted by name.
func (s State) partners(g Guest) []Guest {
	var list []Guest
	for _, name := range sortedKeys(s.Guests) {
		if p := s.Guests[name]; g.Group != "" && p.Group == g.Group && name != g.Name {
			list = append(list, p)
		}
	}
	return list
}

func (s *State) destinationReady(c DestinationReady, by Requester) *Refusal {
	if c.Standby {
		return s.standbyReady(c, by)
	}
	m, refusal := s.active(c.ID)
	if refusal != nil {
		return refusal
	}
	if by.Name != m.To {
		return refuse(NotAllowed, "%s is not the destination of move %s", by.Name, c.ID)
	}
	if m.Phase != Preparing {
		return refuse(Stale, "move %s is already in phase %s", c.ID, m.Phase)
	}
	m.Phase, m.Addresses = Ready, append([]string(nil), c.Addresses...)
	s.Moves[m.Guest] = m
	s.note(by, m.event(EventMoveReady, fmt.Sprintf("move %s: host %s is ready to receive", m.ID, m.To)))
	return nil
}

func (s *State) finishMove(c FinishMove, by Requester) *Refusal {
	m, refusal := s.active(c.ID)
	if refusal != nil {
		return refusal
	}
	source, destination := by.Name == m.From, by.Name == m.To
	switch c.Outcome {
	case plan.Moved:
		if !source && !destination {
			return refuse(NotAllowed, "%s is neither the source nor the destination of move %s", by.Name, c.ID)
		}
	case plan.RolledBack, plan.Refused, plan.Failed:
		if !source {
			return refuse(NotAllowed, "only the source %s can report move %s as %s", m.From, c.ID, c.Outcome)
		}
		if m.Phase == InDoubt {
			return refuse(Stale, "move %s was committed, so its outcome depends on the destination", c.ID)
		}
		// A source host knows from a commit file whether it has handed the guest over (sent the COMMIT message). A
		// reboot erases that file along with the instance. So accept its report that there was no handover only while
		// its instance exists.
		if _, there := s.Guests[m.Guest].MayRun[m.From]; !there {
			return refuse(Stale, "source %s of move %s has lost its instance, so the destination decides the outcome",
				m.From, c.ID)
		}
	default:
		return refuse(Malformed, "move %s cannot end in %q", c.ID, c.Outcome)
	}
	s.endMove(m, c.Outcome, c.Reason, m.Phase == InDoubt, by)
	return nil
}

func (s *State) moveInDoubt(c MoveInDoubt, by Requester) *Refusal {
	m, refusal := s.active(c.ID)
	if refusal != nil {
		return refusal
	}
	if by.Name != m.From {
		return refuse(NotAllowed, "%s is not the source of move %s", by.Name, c.ID)
	}
	if m.Phase == InDoubt {
		return nil
	}
	m.Phase = InDoubt
	s.Moves[m.Guest] = m
	s.note(by, m.event(EventMoveInDoubt, fmt.Sprintf(
		"move %s was committed, but the destination did not confirm it; guest %s waits until the outcome is known: %s",
		m.ID, m.Guest, c.Reason)))
	s.lostSide(m.Guest, "", c.Reason, by)
	return nil
}

// lostSide finishes the guest's move if the loss of an instance determines the outcome:
//
//	source lost, destination lost   -> failed: no instance is left, so the guest is restarted
//	destination lost, preparing     -> refused: the source migration process never started
//	destination lost, in doubt      -> rolled back, late: the source may resume
//	destination lost, ready         -> the source decides: only it knows whether it sent COMMIT
//	source lost                     -> the destination decides: only it knows whether it runs
func (s *State) lostSide(guest, host, why string, by Requester) {
	m, moving := s.Moves[guest]
	if !moving {
		return
	}
	g := s.Guests[guest]
	_, from := g.MayRun[m.From]
	_, to := g.MayRun[m.To]
	switch {
	case !from && !to:
		s.endMove(m, plan.Failed, "both instances are gone: "+why, m.Phase == InDoubt, by)
	case from && !to && m.Phase == Preparing:
		s.endMove(m, plan.Refused, "the destination could not prepare: "+why, false, by)
	case from && !to && m.Phase == InDoubt:
		s.endMove(m, plan.RolledBack, "the destination instance is proved stopped: "+why, true, by)
	}
}

// endMove finishes a move and records which of the two instances may run.
func (s *State) endMove(m Move, outcome plan.Outcome, why string, late bool, by Requester) {
	g := s.Guests[m.Guest]
	g.MayRun = maps.Clone(g.MayRun)
	if _, stays := g.MayRun[m.From]; stays && m.Cancelled != "" && (outcome == plan.Refused || outcome == plan.Failed) {
		outcome, why = plan.Cancelled, m.Cancelled
	}
	if outcome == plan.Moved {
		// The source has handed the guest over (sent the COMMIT message), so its instance never resumes on its own.
		g.Owner, g.Instance, g.InstanceIndex = m.To, m.Epoch, m.Index
		g.disksAfterMove(m, s.Index, by)
		delete(g.MayRun, m.From)
		g.FailedMoves, g.PendingCause = 0, ""
	} else {
		// The destination instance never runs: either the source never handed the guest over (no COMMIT message), or
		// that instance is known to be dead.
		delete(g.MayRun, m.To)
		g.FailedMoves++
		if late || len(g.MayRun) == 0 && m.Phase != Preparing {
			g.disksAfterLostMove(m, s.Index, by)
		}
	}
	if outcome == plan.Moved || outcome == plan.Failed {
		s.Generation++
	}
	g.LastMove = m.ID
	s.Guests[m.Guest] = g
	m.Phase, m.Outcome, m.OutcomeReason, m.Late, m.Generation = Finished, outcome, Clip(why), late, s.Generation
	delete(s.Moves, m.Guest)
	s.PastMoves = append(s.PastMoves, m)
	if len(s.PastMoves) > MaxPastMoves {
		s.PastMoves = s.PastMoves[len(s.PastMoves)-MaxPastMoves:]
	}
	s.note(by, m.event(EventMoveFinished,
		withReason(fmt.Sprintf("move %s of guest %s from %s to %s: %s", m.ID, m.Guest, m.From, m.To, outcome), why)))
}

func (s *State) active(id string) (Move, *Refusal) {
	m, ok := s.FindMove(id)
	if !ok {
		return m, refuse(NotFound, "no move is named %q", id)
	}
	if m.Phase == Finished {
		return m, refuse(Stale, "move %s has ended: %s", id, m.Outcome)
	}
	return m, nil
}

func staleEpoch(g Guest, epoch uint64) *Refusal {
	return refuse(Stale,
		"guest %s has changed (its epoch is %d, but the command expected %d): check its state and try again",
		g.Name, g.Epoch, epoch)
}
