package replication

import (
	"context"
	"time"

	"bumpless/ha/replicated"
)

// claim is what may still enter the log from this host about a copy, although the log does not
// show it yet: such a report counts only for the entry that it was made upon.
type claim struct{ epoch, was uint64 }

// open: the claim could still be taken by the log.
func (c claim) open(g replicated.Guest) bool { return c.epoch == g.Epoch && c.was == g.Replica.Index }

// told tells whether the log says of the copy what this host wants it to say, for good.
func told(g replicated.Guest, to string, inSync bool, c claim) bool {
	if inSync {
		return g.Replica.InSync && g.Replica.Host == to
	}
	return !g.Replica.InSync && !c.open(g)
}

const (
	// sayPause is for a report that was entered to reach this host's own state.
	sayPause  = 500 * time.Millisecond
	statePoll = 5 * time.Millisecond
)

// say tells the log how the copy is, until the log has taken it. It returns false when the guest
// is not this host's any more, or ctx ends: then nothing follows from it.
func (m *mirror) say(ctx context.Context, inSync bool) bool {
	for ctx.Err() == nil {
		g := m.keeper.State().Guests[m.guest]
		if g.Owner != m.keeper.Self || g.Instance != m.epoch {
			return false
		}
		if told(g, m.to, inSync, m.claimed) {
			return true
		}
		now := claim{g.Epoch, g.Replica.Index}
		if inSync {
			m.claimed = now
		}
		m.keeper.Say(ctx, "replica/"+m.guest, replicated.Command{ReportReplica: &replicated.ReportReplica{Host: m.keeper.Self, Guest: m.guest, To: m.to, InSync: inSync, Epoch: now.epoch, PrevIndex: now.was}})
		for end := time.Now().Add(sayPause); now.open(m.keeper.State().Guests[m.guest]) && time.Now().Before(end) && ctx.Err() == nil; {
			time.Sleep(statePoll)
		}
	}
	return false
}
