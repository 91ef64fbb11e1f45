package policy

import "time"

// trend tracks whether the downtime estimate improves from one pass over guest memory to the next.
type trend struct {
	best       time.Duration
	sinceBest  int // passes since the estimate last fell a tenth below best
	seen       bool
	bestAt     time.Duration
	now        time.Duration
	passesOver int // passes with an estimate over the limit
}

// A move is refused if its estimated downtime has not improved for both this many passes over guest memory and this
// long. The count alone is not enough, because six passes take only 0.3 s for a guest that writes little.
const (
	refusalPasses   = 6
	refusalPatience = 1200 * time.Millisecond
)

func (t *trend) add(now, e, limit time.Duration) {
	t.now = now
	if !t.seen || e < t.best-t.best/10 {
		t.best, t.bestAt, t.sinceBest, t.seen = e, now, 0, true
	} else {
		t.sinceBest++
	}
	if e > limit {
		t.passesOver++
	}
}

// hopeless reports whether the estimated downtime has repeatedly exceeded the limit and has not improved for a long
// time.
func (t *trend) hopeless() bool {
	return t.passesOver >= refusalPasses && t.sinceBest >= refusalPasses && t.now-t.bestAt >= refusalPatience
}
