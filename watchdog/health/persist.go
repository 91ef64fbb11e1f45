package health

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"
)

// The tracker's state survives a restart or update of the daemon. A disk that failed a minute ago is still faulty, and
// the errors of the last 24 hours still count. A reboot clears the state, because a cold start repairs memory.

// MaxSavedBytes is the size limit of a saved tracker state in bytes. A component takes about 500 bytes, or 5 KB with
// counter samples.
const MaxSavedBytes = 4 << 20

const savedStateVersion = 1

type savedState struct {
	Version int          `json:"version"`
	Boot    string       `json:"boot"`
	At      time.Time    `json:"at"`
	Tracks  []savedTrack `json:"tracks"`
}

type savedTrack struct {
	Finding  Finding   `json:"finding"`
	Degraded level     `json:"degraded"`
	Failed   level     `json:"failed"`
	Counts   []count   `json:"counts,omitempty"`
	Seen     time.Time `json:"seen"`
	Value    float64   `json:"value"`
	Before   float64   `json:"before,omitempty"`
}

// Save encodes the tracker's state, so that the daemon can restore it after a restart within the same boot. It omits
// healthy components that have no history.
func (t *Tracker) Save(boot string, now time.Time) ([]byte, error) {
	m := savedState{Version: savedStateVersion, Boot: boot, At: now, Tracks: []savedTrack{}}
	for k, s := range t.tracks {
		before := 0.0
		if s.rule.OfDaemon {
			before = s.before + s.value
		}
		uneventful := s.finding.State == OK && s.degraded.From.IsZero() && s.failed.From.IsZero() &&
			len(s.counts) == 0 && before == 0
		if k.rule == "" || uneventful {
			continue
		}
		m.Tracks = append(m.Tracks, savedTrack{s.finding, s.degraded, s.failed, s.counts, s.seen, s.value, before})
	}
	return json.Marshal(m)
}

// Restore loads a tracker state that Save has encoded. It ignores a state that was saved during another boot or at a
// time after now.
func (t *Tracker) Restore(b []byte, boot string, now time.Time) error {
	if len(b) > MaxSavedBytes {
		return fmt.Errorf("restore the hardware health state: %d bytes exceed the limit of %d", len(b), MaxSavedBytes)
	}
	var m savedState
	if err := json.Unmarshal(b, &m); err != nil {
		return fmt.Errorf("restore the hardware health state: %w", err)
	}
	if m.Version != savedStateVersion || m.Boot != boot || m.At.After(now) {
		return nil
	}
	for _, r := range m.Tracks {
		i := slices.IndexFunc(t.rules, func(x Rule) bool { return x.Name == r.Finding.Rule })
		if i < 0 || !slices.Contains(States, r.Finding.State) {
			continue // the rule is disabled in the configuration
		}
		t.tracks[key{r.Finding.Source, r.Finding.Rule, r.Finding.Component}] = &track{
			rule:     t.rules[i],
			finding:  r.Finding,
			degraded: r.Degraded,
			failed:   r.Failed,
			counts:   r.Counts[:min(len(r.Counts), 2*mostCounts)],
			seen:     r.Seen,
			value:    r.Value,
			before:   r.Before,
		}
	}
	return nil
}
