package recorder

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/evidence"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// event is a move, drain, failover, start without a quorum or use of --force that needs a record. Its times are on the
// clock of clock.Now.
type event struct {
	key   string // identifies the event on every host
	kind  evidence.Kind
	since time.Duration // the last time at which the event had not begun yet
	began time.Duration
	ended time.Duration
	// If not 0, this is the time from which a later command may have interrupted one of the guests. Measurements for
	// this event's record end there.
	until         time.Duration
	index         uint64 // State.Index at the end of the event
	by            replicated.Requester
	override      *replicated.Override
	cause         plan.Cause
	reason        string
	guests        []string // the affected guests
	hosts         []string // the hosts under test
	before, after []evidence.Place
	from          uint64            // Raft index of the first entry about the event
	move          replicated.Move   // set for a move
	moves         []replicated.Move // for a drain, the moves that have stopped a guest
	start         replicated.Event  // for a failover or a start without a quorum, the log's event
	emptied       bool              // for a drain, false if it was taken back
}

// watch follows the events of the Raft log, and finds those that need a record.
type watch struct {
	index  uint64            // State.Index of the previous update
	last   time.Duration     // time of the previous update
	moves  map[string]event  // the moves in progress, by ID
	drains map[string]*event // the drains in progress, by host
	hostOf map[string]string // where each guest that should run has last run
}

// update returns the events that have finished since the previous state. The first state produces no events, except
// for starts without a quorum: after a blackout, no daemon may have seen the state before such a start was reported.
func (w *watch) update(s replicated.State, now time.Duration) (list []event) {
	if w.index == 0 {
		w.begin(s, now)
	}
	for _, logged := range s.Events {
		if logged.Index <= w.index || w.index == 0 && logged.Kind != replicated.EventGuestAdopted {
			continue
		}
		if e := w.follow(s, logged, now); e.key != "" {
			e.ended, e.index, e.after = now, logged.Index, places(s)
			list = append(list, e)
		}
	}
	for host, drain := range w.drains {
		if drain.override = s.Hosts[host].Override; s.Hosts[host].Service != plan.Draining {
			delete(w.drains, host) // the log no longer has the event of its end
		}
	}
	w.locateGuests(s)
	w.index, w.last = s.Index, now
	return list
}

// begin takes up the moves and drains that are in progress in the first state.
func (w *watch) begin(s replicated.State, now time.Duration) {
	*w = watch{last: now, moves: map[string]event{}, drains: map[string]*event{}, hostOf: map[string]string{}}
	w.locateGuests(s)
	for _, m := range s.Moves {
		w.follow(s, replicated.Event{Kind: replicated.EventMoveBegun, Move: m.ID}, now)
	}
	for name, h := range s.Hosts {
		if h.Service == plan.Draining {
			w.follow(s, replicated.Event{Kind: replicated.EventHostDraining, Index: s.Index, By: h.By, Host: name}, now)
		}
	}
}

func (w *watch) locateGuests(s replicated.State) {
	for name, g := range s.Guests {
		w.hostOf[name] = cmp.Or(g.Owner, w.hostOf[name])
	}
	maps.DeleteFunc(w.hostOf, func(guest, _ string) bool { return !s.Guests[guest].WantRunning })
}

// follow handles one event of the log. The result has a key if that event ends something that needs a record.
func (w *watch) follow(s replicated.State, logged replicated.Event, now time.Duration) event {
	e := event{since: w.last, began: now, from: logged.Index, by: logged.By, cause: logged.Cause}
	switch logged.Kind {
	case replicated.EventMoveBegun:
		e.before = w.placesBefore(s)
		w.moves[logged.Move] = e
	case replicated.EventMoveFinished:
		if begun, known := w.moves[logged.Move]; known {
			e = begun
		}
		delete(w.moves, logged.Move)
		if m, known := s.FindMove(logged.Move); known {
			return w.endMove(e, m)
		}
	case replicated.EventHostDraining:
		e.kind, e.hosts, e.before = evidence.Drain, []string{logged.Host}, w.placesBefore(s)
		for _, p := range e.before {
			if p.Host == logged.Host {
				e.guests = append(e.guests, p.Guest)
			}
		}
		w.drains[logged.Host] = cmp.Or(w.drains[logged.Host], &e) // a repeated request continues the drain
	case replicated.EventHostDrained, replicated.EventHostResumed:
		if drain := w.drains[logged.Host]; drain != nil && len(drain.guests) > 0 {
			e = *drain
			e.key = fmt.Sprintf("drain %s %d %d", logged.Host, logged.Index, logged.By.AtMs)
			e.emptied = logged.Kind == replicated.EventHostDrained
		}
		delete(w.drains, logged.Host)
	case replicated.EventStopRequested:
		delete(w.hostOf, logged.Guest)
	case replicated.EventGuestAssigned:
		// A drill writes its own record, and an instance that is already gone cannot be measured.
		g, lost := s.Guests[logged.Guest], w.hostOf[logged.Guest]
		if logged.Cause.Unplanned() && lost != "" && g.WantRunning && g.InstanceIndex == logged.Index {
			e.key, e.kind, e.by = fmt.Sprintf("start %s %d", g.Name, g.Instance), evidence.Failover, replicated.Requester{}
			e.guests, e.hosts, e.start = []string{g.Name}, []string{lost}, logged
			e.before = []evidence.Place{{Guest: g.Name, Host: lost}}
		}
		w.hostOf[logged.Guest] = logged.Host
	case replicated.EventGuestAdopted:
		e.key = fmt.Sprintf("adopt %s %d %d", logged.Guest, logged.Index, logged.By.AtMs)
		e.kind, e.hosts, e.start = evidence.Start, []string{logged.Host}, logged
	case replicated.EventGateForced:
		e.key, e.kind = fmt.Sprintf("forced %d", logged.Index), evidence.Forced
		e.override = &replicated.Override{By: logged.By, Text: logged.Text}
	}
	return e
}

// endMove completes e with the finished move m, and adds m to the drains of its guest.
func (w *watch) endMove(e event, m replicated.Move) event {
	e.key, e.kind, e.move, e.from = "move "+m.ID, evidence.Move, m, m.Index
	e.by, e.override, e.cause, e.reason = m.By, m.Override, m.Cause, m.Reason
	e.guests, e.hosts = []string{m.Guest}, []string{m.From, m.To}
	if m.Cause == plan.CauseEvacuation {
		e.kind = evidence.Evacuation
	}
	if m.Outcome == plan.Moved {
		w.hostOf[m.Guest] = m.To
	}
	for _, drain := range w.drains {
		if m.Outcome != plan.Refused && slices.Contains(drain.guests, m.Guest) {
			drain.moves, drain.override = append(drain.moves, m), cmp.Or(drain.override, m.Override)
		}
	}
	return e
}

// placesBefore is like places, but leaves out the effect of those events in s that w has not followed yet.
func (w *watch) placesBefore(s replicated.State) []evidence.Place {
	list := places(s)
	for i, p := range list {
		if p.Host != "" {
			list[i].Host = w.hostOf[p.Guest]
		}
	}
	return list
}

// interruptions lists the kinds of entries in the cluster's history that show that a command begins to interrupt a
// guest.
var interruptions = []replicated.EventKind{
	replicated.EventMoveBegun,
	replicated.EventStopRequested,
	replicated.EventRestartRequested,
}

// limit ends the period that is measured for event e (e.until) if state s shows a later command that interrupts one of
// e's guests. The blackout from that command is then not blamed on e. last is when the previous state was seen.
func (e *event) limit(s replicated.State, last time.Duration) {
	if e.until == 0 && e.kind != evidence.Failover && slices.ContainsFunc(s.Events, func(x replicated.Event) bool {
		return x.Index > e.index && slices.Contains(interruptions, x.Kind) && slices.Contains(e.guests, x.Guest)
	}) {
		e.until = max(e.ended, last-applyLag)
	}
	if e.until == 0 {
		e.after = places(s) // another guest may move at the same time, and arrive before the period ends
	}
}

// places returns the current host of each guest that should be running, sorted by guest.
func places(s replicated.State) (list []evidence.Place) {
	for _, g := range s.Guests {
		if g.WantRunning {
			list = append(list, evidence.Place{Guest: g.Name, Host: g.Owner})
		}
	}
	slices.SortFunc(list, func(a, b evidence.Place) int { return strings.Compare(a.Guest, b.Guest) })
	return list
}
