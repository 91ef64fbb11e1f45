package agent

import (
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// This file holds the duties of the two hosts of a standby, and of the leader. See replicated.BeginStandby.
//
//	leader       BeginStandby for each guest that wants a standby, with a growing delay after each attempt
//	destination  preparing: PrepareIncoming, once; DestinationReady
//	source       ready: RunStandby, once
//	both         the migration process has exited, or an earlier daemon has started it: EndStandby
//
// A host kills the instance and the migrator only once the cluster state no longer lists the standby, so that
// no kill is in progress when a move takes the standby over.

// RunStandby starts the source's migrator for the instance with the given epoch. The process keeps the
// standby's memory current, and does not stop the guest before RunMove. The daemon responds with MoveResult when the
// process has exited.
type RunStandby struct {
	Move  replicated.Move
	Epoch uint64
}

// Key implements Action.
func (a RunStandby) Key() string { return "standby/" + a.Move.ID }

// keepStandby advances this host's part of the guest's standby, if it has a part.
func (s *step) keepStandby(g replicated.Guest) {
	b, ok := s.state.Standbys[g.Name]
	if !ok || b.From != s.cfg.Self && b.To != s.cfg.Self {
		return
	}
	switch p := s.local.moves.get(b.ID).process; {
	case p.ended:
		s.endStandby(b, "the migration process on host "+s.cfg.Self+" has ended"+because(p.result.Why))
	case !p.known() && b.Inherited(s.lease.bootIndex):
		s.endStandby(b, "the daemon on host "+s.cfg.Self+" was restarted")
	case b.To == s.cfg.Self:
		s.standbyDestination(g, b)
	case !p.known():
		s.standbySource(g, b)
	}
}

func (s *step) standbySource(g replicated.Guest, b replicated.Move) {
	if b.Phase == replicated.Ready && s.mayMigrate(g, b) {
		s.local.moves.edit(b.ID).process = migration{started: true, standby: true, sends: g.Name}
		s.emit(RunStandby{Move: b, Epoch: g.Instance})
	} else if limit := s.cfg.Timing.PrepareLimit(); s.now-s.local.moves.get(b.ID).standbySeen.at > limit {
		s.endStandby(b, "the guest or host "+b.To+" was not ready within "+limit.String())
	}
}

func (s *step) standbyDestination(g replicated.Guest, b replicated.Move) {
	p := s.local.moves.get(b.ID).process
	_, there := s.observed(g.Name, b.Epoch)
	switch {
	case there:
		if len(p.addresses) > 0 && b.Phase == replicated.Preparing && s.mayStart(s.now) {
			ready := replicated.DestinationReady{ID: b.ID, Addresses: p.addresses, Standby: true}
			s.propose("standby-ready/"+b.ID, replicated.Command{DestinationReady: &ready})
		}
	case s.anyInstance(g.Name):
		// The standby instance is being created, or an old instance is being killed.
	case p.known():
		s.emitThrottled(AbortMove{Move: b.ID, Why: "the standby instance has exited"})
	case s.local.guests.get(g.Name).used < b.Epoch:
		s.prepare(g, b)
	}
}

func (s *step) endStandby(b replicated.Move, why string) {
	end := replicated.EndStandby{ID: b.ID, Reason: replicated.Clip(why)}
	s.propose("end-standby/"+b.ID, replicated.Command{EndStandby: &end})
}

// attempts records the leader's recent BeginStandby commands for one guest.
type attempts struct {
	count int
	last  time.Duration
}

// maxStandbyDelay limits the delay between two attempts. It is shorter than the limit for moves, because an attempt
// does not interrupt the guest.
const maxStandbyDelay = time.Minute

// beginStandbys runs on the leader. It leaves the link to the moves that leave the guest's host.
func (s *step) beginStandbys() {
	for _, name := range sortedKeys(s.state.Guests) {
		g := s.state.Guests[name]
		b, exists := s.state.Standbys[name]
		if exists && !s.mayReplace(b) || s.state.WantsStandby(g) == "" || s.movesFrom(g.Owner) {
			continue
		}
		tried := s.leader.guests.get(name).standbys
		if !g.LastStandby.Failed || s.now-tried.last > 2*s.cfg.Timing.RetryMax {
			tried.count = 0
		}
		if tried.count > 0 && s.now-tried.last < min(maxStandbyDelay, s.cfg.Timing.backOff(tried.count)) {
			continue
		}
		to := s.standbyHost(g)
		begin := replicated.BeginStandby{Guest: name, To: to, Epoch: g.Epoch}
		if to != "" && to != b.To &&
			s.propose(key("begin-standby", name, g.Epoch), replicated.Command{BeginStandby: &begin}) {
			s.leader.guests.edit(name).standbys = attempts{count: tried.count + 1, last: s.now}
		}
	}
}

// mayReplace reports whether a third server could keep standby b instead. A standby is useless on a host that a move
// would avoid, for example because the guest's partner has arrived there. A new leader cannot evaluate that host before
// it has contact.
func (s *step) mayReplace(b replicated.Move) bool {
	for name, h := range s.state.Hosts {
		if h.Role == replicated.Server && name != b.To && s.state.StandbyObstacle(s.state.Guests[b.Guest], name) == "" {
			return s.contact(s.now, b.To)
		}
	}
	return false
}

// expirePreparations runs on the leader. It counts from the leader's election at the earliest, because the time of a
// request comes from a wall clock.
func (s *step) expirePreparations() {
	for _, name := range sortedKeys(s.state.Hosts) {
		h := s.state.Hosts[name]
		switch led := s.leader.hosts.edit(name); {
		case !h.Prepared:
			led.prepared = moment{}
		case !led.prepared.set || led.preparedBy != h.PreparedBy:
			led.prepared, led.preparedBy = momentAt(s.now), h.PreparedBy
		case s.now-led.prepared.at >= replicated.PreparationLasts && h.Service == plan.InService:
			end := replicated.PrepareDrain{Host: name, Reason: "the preparation has expired"}
			s.propose("end-preparation/"+name, replicated.Command{PrepareDrain: &end})
		}
	}
}

func (s *step) movesFrom(host string) bool {
	for _, m := range s.state.Moves {
		if m.From == host {
			return true
		}
	}
	return false
}

// standbyHost returns the best destination of a move of g that can keep a standby, or "".
func (s *step) standbyHost(g replicated.Guest) string {
	if !s.contact(s.now, g.Owner) || s.state.NoStandby(g) != "" {
		return ""
	}
	for _, c := range s.choose(s.now, g).Candidates {
		if c.RuledOut == "" && s.state.StandbyObstacle(g, c.Host) == "" {
			return c.Host
		}
	}
	return ""
}
