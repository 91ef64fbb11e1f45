package drill

import (
	"time"

	"bumpless/appliance/audit"
	"bumpless/appliance/config"
)

// early: a drill that is due within half a day is done in today's window.
const early = 12 * time.Hour

// Name of a drill in its record.
func Name(kind, target string) string { return kind + " " + target }

// Due is the first scheduled drill whose window is open and whose last one is long enough ago.
func Due(list []config.Drill, done []audit.Record, now time.Time) (config.Drill, bool) {
	last := map[string]int64{}
	for _, r := range done {
		if r.Kind == audit.Drill {
			last[r.Drill] = max(last[r.Drill], r.EndedMs)
		}
	}
	for _, d := range list {
		w, err := config.ParseWindow(d.Window)
		next := time.UnixMilli(last[Name(d.Kind, d.Target)]).Add(time.Duration(d.IntervalDays)*24*time.Hour - early)
		if err == nil && w.Open(now) && !now.Before(next) {
			return d, true
		}
	}
	return config.Drill{}, false
}
