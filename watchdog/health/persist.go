package health

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"
)

// A daemon that is restarted or updated goes on where its predecessor was: a disk that failed a
// minute ago has not become well by that, and errors of the last 24 hours still count. A new
// boot begins anew: a cold start is what repairs memory.

// MaxMemory bounds what Recall reads, in bytes. A component takes some 500, and 5 KB with counts.
const MaxMemory = 4 << 20

const memoryVersion = 1

type memory struct {
	Version int          `json:"version"`
	Boot    string       `json:"boot"`
	At      time.Time    `json:"at"`
	Tracks  []remembered `json:"tracks"`
}

type remembered struct {
	Finding  Finding   `json:"finding"`
	Degraded level     `json:"degraded"`
	Failed   level     `json:"failed"`
	Counts   []count   `json:"counts,omitempty"`
	Seen     time.Time `json:"seen"`
	Value    float64   `json:"value"`
	Before   float64   `json:"before,omitempty"`
}

// Remember what the next daemon of this boot has to know: all that is not plainly well.
func (t *Tracker) Remember(boot string, now time.Time) ([]byte, error) {
	m := memory{Version: memoryVersion, Boot: boot, At: now, Tracks: []remembered{}}
	for k, s := range t.tracks {
		before := 0.0
		if s.rule.OfDaemon {
			before = s.before + s.value
		}
		if k.rule == "" || s.finding.State == OK && s.degraded.From.IsZero() && s.failed.From.IsZero() && len(s.counts) == 0 && before == 0 {
			continue
		}
		m.Tracks = append(m.Tracks, remembered{s.finding, s.degraded, s.failed, s.counts, s.seen, s.value, before})
	}
	return json.Marshal(m)
}

// Recall what Remember gave. It does nothing for another boot, or when the clock was set back since.
func (t *Tracker) Recall(b []byte, boot string, now time.Time) error {
	if len(b) > MaxMemory {
		return fmt.Errorf("recall the hardware's health: %d bytes, at most %d", len(b), MaxMemory)
	}
	var m memory
	if err := json.Unmarshal(b, &m); err != nil {
		return fmt.Errorf("recall the hardware's health: %w", err)
	}
	if m.Version != memoryVersion || m.Boot != boot || m.At.After(now) {
		return nil
	}
	for _, r := range m.Tracks {
		i := slices.IndexFunc(t.rules, func(x Rule) bool { return x.Name == r.Finding.Rule })
		if i < 0 || !slices.Contains(States, r.Finding.State) {
			continue // the site file has switched the rule off
		}
		t.tracks[key{r.Finding.Source, r.Finding.Rule, r.Finding.Component}] = &track{rule: t.rules[i], finding: r.Finding,
			degraded: r.Degraded, failed: r.Failed, counts: r.Counts[:min(len(r.Counts), 2*mostCounts)], seen: r.Seen, value: r.Value, before: r.Before}
	}
	return nil
}
