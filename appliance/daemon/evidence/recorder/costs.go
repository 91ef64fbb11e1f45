package recorder

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"bumpless/appliance/evidence"
	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
	"bumpless/ha/plan"
)

const (
	costsInterval = 10 * time.Second
	// movesPerCost is the number of a guest's recent moves from which the cost of its next move is estimated. Older
	// moves may reflect a different workload.
	movesPerCost = 5
)

// PublishCosts posts the measured costs of each guest's recent moves to the agent, which uses them to plan moves.
// It returns when ctx ends.
func (r *Recorder) PublishCosts(ctx context.Context) {
	newest, resets := "", map[string]int64{}
	for clock.Tick(ctx, costsInterval) {
		list := r.Store.List()
		sinceMs := map[string]int64{}
		for name, g := range r.Loop.State().Guests {
			sinceMs[name] = g.MeasuredSinceMs(time.Now().UnixMilli())
		}
		if len(list) > 0 && (list[len(list)-1].ID != newest || !maps.Equal(sinceMs, resets)) {
			newest, resets = list[len(list)-1].ID, sinceMs
			list = slices.DeleteFunc(slices.Clone(list), func(head evidence.Record) bool {
				return len(head.Limits) > 0 && head.EndedMs <= sinceMs[head.Limits[0].Guest]
			})
			r.Loop.Post(ctx, agent.MovesMeasured{Costs: costs(list, r.loadRecord)})
		}
	}
}

// loadRecord loads a complete record from the store. Store.List returns only the record's header fields.
func (r *Recorder) loadRecord(id string) (evidence.Record, error) {
	e, err := r.Store.Get(id)
	if err != nil {
		return evidence.Record{}, err
	}
	return e.Record()
}

// costs returns the median blackout and transfer size of each guest's recent successful moves.
func costs(list []evidence.Record, load func(id string) (evidence.Record, error)) map[string]plan.MoveCost {
	pauses, sizes := map[string][]int{}, map[string][]int{}
	list = slices.SortedFunc(slices.Values(list), func(a, b evidence.Record) int { return int(b.BeganMs - a.BeganMs) })
	for _, head := range list {
		if head.Outcome != string(plan.Moved) || len(head.Limits) == 0 ||
			len(pauses[head.Limits[0].Guest]) == movesPerCost {
			continue
		}
		r, err := load(head.ID)
		var figures struct {
			LinkBytes int64 `json:"link_bytes"`
			Standby   bool  `json:"standby"`
		}
		if err != nil || json.Unmarshal(r.Figures, &figures) != nil || figures.LinkBytes == 0 {
			continue // the record was just deleted, or has no statistics
		}
		for _, l := range r.Limits {
			if l.Metric == evidence.Blackout && l.Measured != nil {
				pauses[l.Guest] = append(pauses[l.Guest], int(*l.Measured+0.5))
				if !figures.Standby { // a move from a standby does not show the size of a copy
					sizes[l.Guest] = append(sizes[l.Guest], max(1, int(figures.LinkBytes>>20)))
				}
			}
		}
	}
	result := map[string]plan.MoveCost{}
	for guest, p := range pauses {
		result[guest] = plan.MoveCost{PauseMs: median(p), MiB: median(sizes[guest]), Moves: len(p)}
	}
	return result
}

// median returns 0 for an empty list.
func median(list []int) int {
	if len(list) == 0 {
		return 0
	}
	slices.Sort(list)
	return list[len(list)/2]
}
