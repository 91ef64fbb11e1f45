package recorder

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"bumpless/appliance/audit"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// event is a move, drain, failover, start without a quorum or use of --force that needs a record. Its times are on the
// clock of clock.Now.
type event struct {
	key   string // identifies the event on every host
	kind  audit.Kind
	since time.Duration // the last time at which the event had not begun yet
	began time.Duration
	ended time.Duration
	// If not 0, this is the time from which a later command may have interrupted one of the guests. Measurements for
	// this event's audit record end there.
	until         time.Duration
	index         uint64 // State.Index at the end of the event
	by            replicated.Requester
	override      *replicated.Override
	cause         plan.Cause
	reason        string
	guests        []string // the affected guests
	hosts         []string // the hosts under test
	before, after []audit.Place
	from          uint64            // Raft index of the first entry about the event
	move          replicated.Move   // set for a move
	moves         []replicated.Move // for a drain, the moves that have stopped a guest
	start         replicated.Event  // for a start without a quorum, the host's report
	to, lostHost  string            // for a failover, the guest's new host and its failed host
}

// watch detects events by comparing successive cluster states.
type watch struct {
	begun bool
	index uint64                      // State.Index of the previous update
	last  time.Duration               // time of the previous update
	past  map[string]bool             // moves that have already finished
	moves map[string]beginning        // by move
	empty map[string]beginning        // hosts that are being drained
	runs  map[string]replicated.Guest // each guest as it was when it last ran
}

type beginning struct {
	since  time.Duration
	at     time.Duration
	index  uint64
	before []audit.Place
	// These fields are set for a drain. guests lists the guests on the drained host, and override is the latest use of
	// --force for that drain.
	guests   []string
	override *replicated.Override
	moves    []replicated.Move // the finished moves that have stopped one of those guests
}

// update returns the events that have finished since the previous state. The first state produces no events, except
// for starts without a quorum: after a blackout, no daemon may have seen the state before such a start was reported.
func (w *watch) update(s replicated.State, now time.Duration) (list []event) {
	if !w.begun {
		w.last = now
		w.past, w.runs = map[string]bool{}, map[string]replicated.Guest{}
		w.moves, w.empty = map[string]beginning{}, map[string]beginning{}
	}
	for _, m := range s.Moves {
		if _, known := w.moves[m.ID]; !known {
			w.moves[m.ID] = beginning{since: w.last, at: now, index: m.Index, before: places(s)}
		}
	}
	list = slices.Concat(w.ended(s, now), w.drained(s, now), w.restarted(s, now), w.forced(s, now))
	if !w.begun {
		list = nil
	}
	list = append(list, w.adopted(s, now)...)
	for i := range list {
		list[i].index, list[i].after = s.Index, places(s)
		for _, x := range s.Events { // the same state may already contain a later command
			if x.Kind == replicated.EventMoveFinished && x.Move == list[i].move.ID {
				list[i].index = x.Index
			}
		}
	}
	w.begun, w.index, w.last = s.Index > 0, s.Index, now
	return list
}

func (w *watch) ended(s replicated.State, now time.Duration) (list []event) {
	past := map[string]bool{}
	for _, m := range s.PastMoves {
		past[m.ID] = true
		if w.past[m.ID] {
			continue
		}
		b, seen := w.moves[m.ID]
		if !seen { // the move started and finished between two polls
			b = beginning{since: w.last, at: now, index: m.Index, before: places(s)}
		}
		kind := audit.Move
		if m.Cause == plan.CauseEvacuation {
			kind = audit.Evacuation
		}
		list = append(list, event{
			key:      "move " + m.ID,
			kind:     kind,
			since:    b.since,
			began:    b.at,
			ended:    now,
			by:       m.By,
			override: m.Override,
			cause:    m.Cause,
			reason:   m.Reason,
			guests:   []string{m.Guest},
			hosts:    []string{m.From, m.To},
			before:   b.before,
			from:     b.index,
			move:     m,
		})
		delete(w.moves, m.ID)
		for host, drain := range w.empty {
			if stopped(m) && slices.Contains(drain.guests, m.Guest) {
				drain.moves = append(drain.moves, m)
				w.empty[host] = drain
			}
		}
	}
	w.past = past
	return list
}

// stopped reports whether the finished move m may have stopped its guest.
func stopped(m replicated.Move) bool { return m.Outcome != replicated.Refused }

func (w *watch) drained(s replicated.State, now time.Duration) (list []event) {
	for name, h := range s.Hosts {
		b, draining := w.empty[name]
		switch {
		case h.Service == replicated.Draining && !draining:
			b = beginning{since: w.last, at: now, index: s.Index, before: places(s)}
			for _, g := range s.Guests {
				if g.Owner == name {
					b.guests = append(b.guests, g.Name)
				}
			}
			slices.Sort(b.guests)
			fallthrough
		case h.Service == replicated.Draining:
			b.override = h.Override
			w.empty[name] = b
		case h.Service != replicated.Draining && draining:
			delete(w.empty, name)
			list = append(list, event{
				key:      fmt.Sprintf("drain %s %d", name, h.By.AtMs),
				kind:     audit.Drain,
				since:    b.since,
				began:    b.at,
				ended:    now,
				by:       h.By,
				override: b.override,
				guests:   b.guests,
				hosts:    []string{name},
				before:   b.before,
				from:     b.index,
				moves:    b.moves,
				to:       string(h.Service),
			})
		}
	}
	return list
}

// restarted returns an event for each guest that was started again after the unplanned loss of its instance. It omits
// restarts that a user requested, and the restarts of a drill, which writes its own audit record.
func (w *watch) restarted(s replicated.State, now time.Duration) (list []event) {
	for name, g := range s.Guests {
		was, ran := w.runs[name]
		switch {
		case !g.WantRunning:
			delete(w.runs, name)
		case g.Owner == "": // the guest has lost its instance, and no new one has been started yet
		default:
			w.runs[name] = g
			if ran && g.Instance != was.Instance && g.LastMove == "" && g.StartCause.Unplanned() {
				list = append(list, event{
					key:      fmt.Sprintf("start %s %d", name, g.Instance),
					kind:     audit.Failover,
					cause:    g.StartCause,
					since:    w.last,
					began:    now,
					ended:    now,
					guests:   []string{name},
					hosts:    []string{was.Owner},
					before:   []audit.Place{{Guest: name, Host: was.Owner}},
					from:     g.InstanceIndex,
					lostHost: was.Owner,
					to:       g.Owner,
				})
			}
		}
	}
	return list
}

// adopted returns an event for each start without a quorum that a host has reported.
func (w *watch) adopted(s replicated.State, now time.Duration) (list []event) {
	for _, e := range s.Events {
		if e.Kind == replicated.EventGuestAdopted && e.Index > w.index {
			list = append(list, event{
				key:   fmt.Sprintf("adopt %s %d %d", e.Guest, e.Index, e.By.AtMs),
				kind:  audit.Start,
				since: now,
				began: now,
				ended: now,
				by:    e.By,
				cause: e.Cause,
				hosts: []string{e.Host},
				start: e,
			})
		}
	}
	return list
}

// forced returns an event for each command in which a user passed --force to interrupt a guest although no redundant
// partner could take over.
func (w *watch) forced(s replicated.State, now time.Duration) (list []event) {
	for _, e := range s.Events {
		if e.Kind == replicated.EventGateForced && e.Index > w.index {
			list = append(list, event{
				key:      fmt.Sprintf("forced %d", e.Index),
				kind:     audit.Forced,
				since:    now,
				began:    now,
				ended:    now,
				by:       e.By,
				override: &replicated.Override{By: e.By, Text: e.Text},
			})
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
	if e.until == 0 && e.kind != audit.Failover && slices.ContainsFunc(s.Events, func(x replicated.Event) bool {
		return x.Index > e.index && slices.Contains(interruptions, x.Kind) && slices.Contains(e.guests, x.Guest)
	}) {
		e.until = max(e.ended, last-applyLag)
	}
	if e.until == 0 {
		e.after = places(s) // another guest may move at the same time, and arrive before the period ends
	}
}

// places returns the current host of each guest that should be running, sorted by guest.
func places(s replicated.State) (list []audit.Place) {
	for _, g := range s.Guests {
		if g.WantRunning {
			list = append(list, audit.Place{Guest: g.Name, Host: g.Owner})
		}
	}
	slices.SortFunc(list, func(a, b audit.Place) int { return strings.Compare(a.Guest, b.Guest) })
	return list
}
