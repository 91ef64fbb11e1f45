package recorder

import (
	"encoding/json"
	"slices"

	"bumpless/appliance/evidence"
	"bumpless/migrate/migratorapi"
)

// maxMoveAgeMs is the age in ms after which a move's statistics are ignored. Hosts and guests change, and a guest
// whose moves are refused because of old statistics would never be measured again.
const maxMoveAgeMs = 30 * 24 * 3600 * 1000

// LastMoves returns the statistics of the newest n moves of the matching guests that ended after sinceMs. It works
// on any host.
func (r *Recorder) LastMoves(matches func(guest string) bool, n int, sinceMs, nowMs int64) (list []migratorapi.Result) {
	all := r.Store.List()
	slices.Reverse(all)
	for _, known := range all {
		if len(list) == n || nowMs-known.EndedMs > maxMoveAgeMs || sinceMs > 0 && known.EndedMs <= sinceMs {
			break
		}
		if known.Kind != evidence.Move && known.Kind != evidence.Evacuation || !about(known, matches) {
			continue
		}
		e, err := r.Store.Get(known.ID)
		if err != nil {
			continue // the store has just deleted this record to make room
		}
		var figures migratorapi.Result
		if record, err := e.Record(); err == nil && len(record.Figures) > 0 &&
			json.Unmarshal(record.Figures, &figures) == nil {
			list = append(list, figures)
		}
	}
	return list
}

func about(r evidence.Record, guests func(string) bool) bool {
	return slices.ContainsFunc(r.Limits, func(l evidence.Limit) bool { return l.Guest != "" && guests(l.Guest) })
}
