package replication

import (
	"context"
	"time"

	"bumpless/ha/replicated"
)

// claim identifies a Raft command, proposed by this host and possibly still to be committed, that reports a replica as
// in sync. The command takes effect only while the guest's epoch and the replica's index have these values.
type claim struct{ epoch, was uint64 }

// open reports whether the proposed "replica is in sync" command could still take effect.
func (c claim) open(g replicated.Guest) bool { return c.epoch == g.Epoch && c.was == g.Replica.Index }

// statusCommitted reports whether the cluster state shows the desired replica status, and no pending report can
// overturn it.
func statusCommitted(g replicated.Guest, to string, inSync bool, c claim) bool {
	if inSync {
		return !g.AwaitsSyncReport(to)
	}
	return !g.Replica.InSync && !c.open(g)
}

const (
	// reportTimeout is how long to wait for a proposed report to appear in the local cluster state.
	reportTimeout = 500 * time.Millisecond
	statePoll     = 5 * time.Millisecond
)

// reportStatus proposes the replica's status until it is committed. It returns false, and the caller must not proceed,
// if the instance no longer belongs to this host or ctx ends.
func (m *mirror) reportStatus(ctx context.Context, inSync bool) bool {
	for ctx.Err() == nil {
		g := m.keeper.State().Guests[m.guest]
		if g.Owner != m.keeper.Self || g.Instance != m.epoch {
			return false
		}
		if statusCommitted(g, m.to, inSync, m.claimed) {
			return true
		}
		now := claim{g.Epoch, g.Replica.Index}
		if inSync {
			m.claimed = now
		}
		m.keeper.Propose(ctx, "replica/"+m.guest, replicated.Command{
			ReportReplica: &replicated.ReportReplica{
				Host:      m.keeper.Self,
				Guest:     m.guest,
				To:        m.to,
				InSync:    inSync,
				Epoch:     now.epoch,
				PrevIndex: now.was,
			},
		})
		for end := time.Now().Add(reportTimeout); now.open(m.keeper.State().Guests[m.guest]) &&
			time.Now().Before(end) && ctx.Err() == nil; {
			time.Sleep(statePoll)
		}
	}
	return false
}
