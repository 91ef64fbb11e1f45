package drill

import (
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/evidence"
)

// early is how long before its due time a scheduled drill may run. Without it, a drill that falls due just after its
// permitted time of day would be a day late.
const early = 12 * time.Hour

// Name returns the name under which a drill appears in records.
func Name(kind, target string) string { return api.DrillRequest{Kind: kind, Target: target}.Name() }

// Due returns the first scheduled drill whose time window is open and whose interval has elapsed since its last run.
func Due(list []config.Drill, done []evidence.Record, now time.Time) (config.Drill, bool) {
	last := map[string]int64{}
	for _, r := range done {
		if r.Kind == evidence.Drill {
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
