package recorder

import (
	"maps"
	"strings"
	"sync"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence"
	"bumpless/ha/plan"
)

// maxNames bounds the guests and the kinds of drill in a history, because other hosts supply the names.
const maxNames = 1024

// history summarises the records in the store.
type history struct {
	// sinceMs is the daemon's start. Older records are not counted: the store deletes and fetches such records, and a
	// monitoring system would take each change of their number for new events.
	sinceMs int64

	mu     sync.Mutex
	guests map[string]api.GuestHistory
	drills map[string]api.DrillHistory
}

func newHistory(sinceMs int64) *history {
	return &history{sinceMs: sinceMs, guests: map[string]api.GuestHistory{}, drills: map[string]api.DrillHistory{}}
}

// add notes a record. Records may arrive in any order.
func (h *history) add(r evidence.Record) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if r.Kind == evidence.Drill {
		kind, _, _ := strings.Cut(r.Drill, " ")
		if d, known := h.drills[kind]; known || len(h.drills) < maxNames {
			if d.LastMs = max(d.LastMs, r.EndedMs); r.Verdict == evidence.Passed {
				d.LastPassedMs = max(d.LastPassedMs, r.EndedMs)
			}
			h.drills[kind] = d
		}
		return
	}
	for _, l := range r.Limits {
		if g, known := h.guests[l.Guest]; l.Metric == evidence.Blackout && (known || len(h.guests) < maxNames) {
			h.guests[l.Guest] = h.with(g, r, l)
		}
	}
}

// with returns g after the record r, in which blackout is the guest's limit. It does not modify what g refers to.
func (h *history) with(g api.GuestHistory, r evidence.Record, blackout evidence.Limit) api.GuestHistory {
	if movedGuest(r) && (g.LastMove == nil || g.LastMove.EndedMs <= r.EndedMs) {
		g.LastMove = &api.PastMove{EndedMs: r.EndedMs, BlackoutMs: blackout.Measured, BudgetMs: blackout.Max}
	}
	if r.EndedMs < h.sinceMs {
		return g
	}
	switch r.Kind {
	case evidence.Failover:
		g.Failovers++
	case evidence.Move, evidence.Evacuation:
		moves := map[plan.Outcome]uint64{}
		maps.Copy(moves, g.Moves)
		moves[plan.Outcome(r.Outcome)]++
		if g.Moves = moves; movedGuest(r) && blackout.Verdict == evidence.Failed {
			g.OverBudget++
		}
	}
	return g
}

// movedGuest reports whether r describes a move that has stopped its guest and resumed it on one of the two hosts.
func movedGuest(r evidence.Record) bool {
	return (r.Kind == evidence.Move || r.Kind == evidence.Evacuation) &&
		(r.Outcome == string(plan.Moved) || r.Outcome == string(plan.RolledBack))
}

// History returns the fields of an api.History that come from the records. It lists only the given guests.
func (r *Recorder) History(guests []api.Guest) api.History { return r.history.of(guests) }

func (h *history) of(guests []api.Guest) api.History {
	h.mu.Lock()
	defer h.mu.Unlock()
	result := api.History{Guests: map[string]api.GuestHistory{}, Drills: maps.Clone(h.drills)}
	for _, g := range guests {
		if known, has := h.guests[g.Name]; has {
			result.Guests[g.Name] = known
		}
	}
	return result
}
