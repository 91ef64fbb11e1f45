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

// stallCheckInterval is how often a drain with no move in progress is checked for guests that cannot leave the host.
const stallCheckInterval = 500 * time.Millisecond

// stalled returns the reason why none of the guests left on a draining host can move. It returns "" if a guest may
// still move, or if explain has no answer.
func stalled(s replicated.State, host string, explain func(guest string) (plan.Explanation, bool)) string {
	if len(s.Moves) > 0 {
		return "" // the running move may free memory or unblock a partner
	}
	var left []string
	again := ""
	for _, g := range s.Guests {
		if _, there := g.MayRun[host]; !there {
			continue
		}
		if g.Owner != host || !g.WantRunning { // the instance is about to disappear
			return ""
		}
		e, known := explain(g.Name)
		reason, passes := e.Stays(false)
		if !known || passes || reason == "" {
			return ""
		}
		if ifRepeated, _ := e.Stays(true); ifRepeated != reason {
			again = ", or until the drain is requested again"
		}
		left = append(left, fmt.Sprintf("guest %s stays (%s)", g.Name, reason))
	}
	if len(left) == 0 {
		return ""
	}
	slices.Sort(left)
	return fmt.Sprintf("%s: the drain waits until that changes%s; `bumpless operation cancel %s` cancels it",
		strings.Join(left, ", "), again, host)
}

// outlook returns a function that asks the leader why a guest is or is not moving. The function reports false if there
// is no leader, because only the leader knows which hosts are reachable.
func (b *Backend) outlook(ctx context.Context) func(guest string) (plan.Explanation, bool) {
	return func(guest string) (plan.Explanation, bool) {
		list, err := b.explain(ctx, guest)
		if err != nil || len(list) != 1 {
			return plan.Explanation{}, false
		}
		return list[0], !slices.ContainsFunc(list[0].Terms, func(t plan.Term) bool { return t.Name == agent.NotLeader })
	}
}

// debouncer debounces a condition that can be briefly true, for example before all hosts have contacted a new leader.
type debouncer struct {
	since time.Time // zero while the condition is false
}

func (l *debouncer) update(active bool, at time.Time, minDuration time.Duration) bool {
	switch {
	case !active:
		l.since = time.Time{}
	case l.since.IsZero():
		l.since = at
	}
	return active && at.Sub(l.since) >= minDuration
}
