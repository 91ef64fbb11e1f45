package control

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// outlookEvery: how often a drain that does not move anything is asked about.
const outlookEvery = 500 * time.Millisecond

// stalled says why a drain will not go on by itself: every guest that is left stays.
// "" when one may move yet, or when explain does not know.
func stalled(s replicated.State, host string, explain func(guest string) (plan.Explanation, bool)) string {
	if len(s.Moves) > 0 {
		return "" // its end may make room, or let a partner go
	}
	var left []string
	again := ""
	for _, g := range s.Guests {
		if _, there := g.MayRun[host]; !there {
			continue
		}
		if g.Owner != host || !g.WantRunning { // about to be gone
			return ""
		}
		e, known := explain(g.Name)
		why, passes := e.Stays(false)
		if !known || passes || why == "" {
			return ""
		}
		if ordered, _ := e.Stays(true); ordered != why {
			again = ", or it is ordered again"
		}
		left = append(left, fmt.Sprintf("guest %s stays (%s)", g.Name, why))
	}
	if len(left) == 0 {
		return ""
	}
	slices.Sort(left)
	return fmt.Sprintf("%s: the drain waits until that changes%s; `bumpless resume %s` takes it back", strings.Join(left, ", "), again, host)
}

// outlook asks the leader about a guest. Without it nobody knows which hosts are in
// contact, and nothing can be said.
func (b *Backend) outlook(ctx context.Context) func(guest string) (plan.Explanation, bool) {
	return func(guest string) (plan.Explanation, bool) {
		list, err := b.explain(ctx, guest)
		if err != nil || len(list) != 1 {
			return plan.Explanation{}, false
		}
		return list[0], !slices.ContainsFunc(list[0].Terms, func(t plan.Term) bool { return t.Name == agent.NotLeader })
	}
}

// lasting is for what is true only for a moment now and then: a new leader has not
// heard from every host yet.
type lasting struct {
	since time.Time // zero: it is not so
}

func (l *lasting) is(so bool, at time.Time, least time.Duration) bool {
	switch {
	case !so:
		l.since = time.Time{}
	case l.since.IsZero():
		l.since = at
	}
	return so && at.Sub(l.since) >= least
}
