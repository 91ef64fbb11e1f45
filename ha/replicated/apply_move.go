package replicated

import (
	"cmp"
	"fmt"
	"maps"

	"bumpless/ha/plan"
)

// roleMayForce is the role that may move a guest whose partner is not proved
// to be running: the duties of IEC 62351-8's ENGINEER include settings that
// affect protection, an OPERATOR's do not.
const roleMayForce = "ENGINEER"

func (s *State) assign(c Assign, by Requester) (uint64, *Refusal) {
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
	if !g.WantRunning {
		return 0, refuse(NotRunning, "guest %s is ordered to be stopped", c.Guest)
	}
	for _, host := range sortedKeys(g.MayRun) {
		if host != c.To {
			return 0, refuse(MayStillRun, "guest %s may still run on host %s: it is started elsewhere only on proof", c.Guest, host)
		}
		if by.Name != c.To {
			return 0, refuse(MayStillRun, "guest %s may still run on host %s: only that host itself can start it anew there", c.Guest, host)
		}
	}
	if refusal := g.diskAllows(c.To); refusal != nil {
		return 0, refusal
	}
	_, restarts := g.MayRun[c.To]
	if refusal := s.canTake(c.To, g, restarts); refusal != nil {
		return 0, refusal
	}
	g.StartCause, g.PendingCause = s.NextStartCause(g, c.To), ""
	g.Epoch++
	g.replicaAtStart(c.To, s.Index, by)
	g.diskIsOn(c.To)
	g.Owner, g.Instance, g.InstanceIndex = c.To, g.Epoch, s.Index
	g.MayRun = map[string]uint64{c.To: g.Instance}
	g.LastMove, g.FailedMoves = "", 0
	g.startsAnew()
	s.Guests[c.Guest] = g
	s.Generation++
	s.note(by, Event{Kind: EventGuestAssigned, Guest: c.Guest, Host: c.To, Cause: g.StartCause,
		Text: fmt.Sprintf("guest %s is to start on host %s (epoch %d): %s", c.Guest, c.To, g.Epoch, c.Reason)})
	return g.Epoch, nil
}

func (s *State) beginMove(c BeginMove, by Requester) (uint64, *Refusal) {
	g, ok := s.Guests[c.Guest]
	if !ok {
		return 0, UnknownGuest(c.Guest)
	}
	cause := cmp.Or(c.Cause, plan.CauseUser)
	if refusal := s.checkMoveCause(cause, by); refusal != nil {
		return 0, refusal
	}
	if refusal := s.canLeave(g, c, by); refusal != nil {
		return 0, refusal
	}
	if c.Epoch != g.Epoch {
		return 0, staleEpoch(g, c.Epoch)
	}
	if c.Generation != 0 && c.Generation != s.Generation {
		return 0, refuse(Stale, "guest %s is not moved to host %s: the site has changed since that was decided", g.Name, c.To)
	}
	if c.BesidePartner && s.Hosts[g.Owner].Health.State != plan.Failing {
		return 0, refuse(AntiAffinity, "guest %s goes to its partner's host only while its own is failing, and host %s is %s", g.Name, g.Owner, s.Hosts[g.Owner].Health)
	}
	copied := g
	copied.MemoryMiB = g.HoldsMiB()
	if refusal := s.canTake(c.To, copied, c.BesidePartner); refusal != nil {
		return 0, refusal
	}
	// A user may move a guest to an unhealthy host; the leader may not.
	if h := s.Hosts[c.To]; by.Role == RoleHost && h.Health.Bad() {
		return 0, refuse(Unhealthy, "guest %s is not moved to host %s by itself, which is %s", g.Name, c.To, h.Health)
	}
	g.Epoch++
	g.replicaAtStart(c.To, s.Index, by)
	g.MayRun[c.To] = g.Epoch
	s.Guests[c.Guest] = g
	m := Move{
		ID:       c.ID,
		Guest:    c.Guest,
		From:     g.Owner,
		To:       c.To,
		Epoch:    g.Epoch,
		Index:    s.Index,
		BudgetMs: g.BudgetMs,
		Phase:    Preparing,
		Cause:    cause,
		Retry:    c.Retry,
		Reason:   c.Reason,
		By:       by,
		Force:    c.Force,
	}
	s.Moves[c.Guest] = m
	text := fmt.Sprintf("move %s of guest %s from %s to %s begins", m.ID, m.Guest, m.From, m.To)
	if m.Retry {
		text += " again over the remaining LAN"
	}
	if m.Reason != "" {
		text += ": " + m.Reason
	}
	s.note(by, m.event(EventMoveBegun, text))
	return g.Epoch, nil
}

// canLeave: the guest runs in exactly one, other place and may be moved now.
func (s *State) canLeave(g Guest, c BeginMove, by Requester) *Refusal {
	if m, moving := s.Moves[g.Name]; moving {
		return refuse(Moving, "guest %s is being moved from %s to %s (move %s): wait for its end", g.Name, m.From, m.To, m.ID)
	}
	if _, used := s.FindMove(c.ID); used {
		return refuse(Stale, "move %s has already been", c.ID)
	}
	if g.Owner == c.To && c.To != "" {
		return refuse(AlreadyExists, "guest %s is already on host %s", g.Name, c.To)
	}
	if tag, there := g.MayRun[g.Owner]; !g.WantRunning || !there || tag != g.Instance || len(g.MayRun) != 1 {
		if !g.WantRunning && len(g.MayRun) == 0 {
			return refuse(NotRunning, "guest %s is off: `bumpless start %s` first", g.Name, g.Name)
		}
		return refuse(NotRunning, "guest %s does not run in exactly one known place, so it cannot be moved; see `bumpless explain %s`", g.Name, g.Name)
	}
	if g.Tied() {
		return refuse(HostDevice, "guest %s has a device of host %s, and cannot move while it runs: `bumpless stop %s`, and `bumpless start %s` when host %s is out of service", g.Name, g.Owner, g.Name, g.Name, g.Owner)
	}
	if g.Restarts() {
		return refuse(NotRunning, "guest %s is being restarted: order the move when it runs again", g.Name)
	}
	if g.Paused() {
		return isPaused(g)
	}
	return s.partnersAllow(g, c, by)
}

func (s *State) partnersAllow(g Guest, c BeginMove, by Requester) *Refusal {
	if c.Force && by.Role != roleMayForce {
		return refuse(NotAllowed, "%s has the role %s: forcing a move needs the role %s", by.Name, by.Role, roleMayForce)
	}
	for _, p := range s.partners(g) {
		if m, moving := s.Moves[p.Name]; moving {
			return refuse(PartnerMoving, "not now: %s, the partner of guest %s in group %s, is being moved (move %s); order it again when that move has ended", p.Name, g.Name, g.Group, m.ID)
		}
		if (p.WantRunning && len(p.MayRun) == 0 || p.Paused()) && !c.Force {
			return refuse(PartnerDown, "guest %s stays: its partner %s in group %s does not run; see `bumpless explain %s`, and an %s may pass --force", g.Name, p.Name, g.Group, p.Name, roleMayForce)
		}
	}
	return nil
}

// canTake: host is a server in service, with no partner of g unless that is accepted, and
// with room.
func (s *State) canTake(host string, g Guest, besidePartner bool) *Refusal {
	h, ok := s.Hosts[host]
	if !ok {
		return UnknownHost(host)
	}
	if h.Role != Server {
		return refuse(NotInService, "host %s is a %s and runs no guests", host, h.Role)
	}
	if h.Hypervisor != g.Hypervisor {
		return refuse(WrongHypervisor, "host %s runs %s, guest %s is made for %s", host, plan.HypervisorName(h.Hypervisor), g.Name, plan.HypervisorName(g.Hypervisor))
	}
	if h.Service != InService {
		return refuse(NotInService, "host %s is out of service (%s, by %s): `bumpless resume %s` first", host, h.Service, h.By.Name, host)
	}
	for _, p := range s.partners(g) {
		if _, there := p.MayRun[host]; there && !besidePartner {
			return refuse(AntiAffinity, "guest %s cannot go to host %s: its partner %s of group %s is there", g.Name, host, p.Name, g.Group)
		}
	}
	if free := s.FreeMiB(host, g.Name); h.MemoryMiB > 0 && free < g.MemoryMiB {
		return refuse(InsufficientResources, "host %s has %d MiB free for guests, guest %s needs %d MiB", host, free, g.Name, g.MemoryMiB)
	}
	return nil
}

// FreeMiB is the guest memory left on a host when the guest named except is
// not counted, in MiB; negative when the host holds too much.
func (s State) FreeMiB(host, except string) int {
	free := s.Hosts[host].MemoryMiB
	for _, g := range s.Guests {
		if _, there := g.MayRun[host]; there && g.Name != except {
			free -= g.HoldsMiB()
		}
	}
	return free
}

// partners are the other guests of g's redundancy group, by name.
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
	m, refusal := s.active(c.ID)
	if refusal != nil {
		return refusal
	}
	if by.Name != m.To {
		return refuse(NotAllowed, "%s is not the destination of move %s", by.Name, c.ID)
	}
	if m.Phase != Preparing {
		return refuse(Stale, "move %s is %s already", c.ID, m.Phase)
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
	case Moved:
		if !source && !destination {
			return refuse(NotAllowed, "%s takes no part in move %s", by.Name, c.ID)
		}
	case RolledBack, Refused, Failed:
		if !source {
			return refuse(NotAllowed, "only the source %s can say that move %s was %s", m.From, c.ID, c.Outcome)
		}
		if m.Phase == InDoubt {
			return refuse(Stale, "move %s was committed: the log decides it", c.ID)
		}
		// A host that restarted has lost its commit marker with its copy, so
		// that its word about COMMIT counts only while the copy is there.
		if _, there := s.Guests[m.Guest].MayRun[m.From]; !there {
			return refuse(Stale, "source %s of move %s has lost its copy: the destination decides", m.From, c.ID)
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
	s.note(by, m.event(EventMoveInDoubt, fmt.Sprintf("move %s was committed and no answer came back; guest %s waits for proof: %s", m.ID, m.Guest, c.Reason)))
	s.lostSide(m.Guest, "", c.Reason, by)
	return nil
}

// lostSide ends the guest's move where the loss of one side's copy decides it.
//
//	source lost, destination lost   -> failed: no copy is left, it is started anew
//	destination lost, preparing     -> refused: the source's gateway never began
//	destination lost, in doubt      -> rolled back, late: the source may resume
//	destination lost, ready         -> the source decides: it alone knows whether it sent COMMIT
//	source lost                     -> the destination decides: it alone knows whether it runs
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
		s.endMove(m, Failed, "both copies are gone: "+why, m.Phase == InDoubt, by)
	case from && !to && m.Phase == Preparing:
		s.endMove(m, Refused, "the destination could not prepare: "+why, false, by)
	case from && !to && m.Phase == InDoubt:
		s.endMove(m, RolledBack, "proved that the destination does not run: "+why, true, by)
	}
}

// endMove closes a move and says whose copy is meant to run.
func (s *State) endMove(m Move, outcome Outcome, why string, late bool, by Requester) {
	g := s.Guests[m.Guest]
	g.MayRun = maps.Clone(g.MayRun)
	if outcome == Moved {
		// The source sent COMMIT, so its copy never resumes by itself.
		g.Owner, g.Instance, g.InstanceIndex = m.To, m.Epoch, m.Index
		if g.Running == "" || g.RunningLocalDisk { // a disk that only the next copy has stays where it is
			g.diskIsOn(m.To)
		}
		delete(g.MayRun, m.From)
		g.FailedMoves, g.PendingCause = 0, ""
	} else {
		// COMMIT was never sent, or the destination is proved dead: either
		// way the destination's copy never runs again.
		delete(g.MayRun, m.To)
		g.FailedMoves++
	}
	if outcome == Moved || outcome == Failed {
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
	s.note(by, m.event(EventMoveFinished, fmt.Sprintf("move %s of guest %s from %s to %s: %s: %s", m.ID, m.Guest, m.From, m.To, outcome, why)))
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
	return refuse(Stale, "guest %s is at epoch %d, the command was meant for epoch %d: look again and repeat it", g.Name, g.Epoch, epoch)
}
