package replication

import (
	"cmp"
	"context"
	"time"

	"bumpless/appliance/host/clock"
	"bumpless/ha/replicated"
)

const (
	// reportTimeout is how long to wait for a proposed report to appear in the local cluster state.
	reportTimeout = 500 * time.Millisecond
	// aloneWait is how long the writes of an instance that may run without a lease wait for the cluster state to show
	// that its replica is lost.
	aloneWait = time.Second
	// briefAloneWait takes the place of aloneWait for an instance that is impatient.
	briefAloneWait = 100 * time.Millisecond
)

// current returns the cluster state and the guest. ok is true if the mirror's instance is the guest's current one.
func (m *mirror) current() (s replicated.State, g replicated.Guest, ok bool) {
	s = m.keeper.State()
	g = s.Guests[m.guest]
	return s, g, g.Owner == m.keeper.Self && g.Instance == m.epoch
}

// report proposes r for the guest in state g, and waits a moment for any change of the replica's state.
func (m *mirror) report(ctx context.Context, g replicated.Guest, r replicated.ReportReplica) {
	r.Host, r.Guest, r.Epoch, r.PrevIndex = m.keeper.Self, m.guest, g.Epoch, g.Replica.Index
	m.keeper.Propose(ctx, "replica/"+m.guest, replicated.Command{ReportReplica: &r})
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	for m.keeper.State().Guests[m.guest].Replica.Index == r.PrevIndex && clock.Pause(ctx, statePoll) {
	}
}

// mayWriteAlone reports whether the instance may complete a write that the replica lacks. waited is true if the writes
// have waited for aloneWait.
func (m *mirror) mayWriteAlone(s replicated.State, waited bool) bool {
	return s.MayWriteAlone(replicated.Writer{
		Host:         m.keeper.Self,
		Guest:        m.guest,
		Epoch:        m.epoch,
		RunsIsolated: waited && m.keeper.Hypervisor.Instance(m.guest, m.epoch).RunsIsolated,
		Waited:       waited,
		// The journal has the index of every report for this instance, so any later state is new enough.
		CaughtUp:   true,
		ReportedAt: m.journal().ReportedAt,
	})
}

// impatient reports whether briefLimit applies to the instance's writes. That is so if the guest does not fail over to
// its replica by itself, like a protection whose partner runs on the replica's server. A move needs the replica,
// though.
func (m *mirror) impatient() bool {
	s, g, current := m.current()
	_, moving := s.Moves[m.guest]
	return current && !moving && !s.FailsOverToReplica(g) && m.keeper.Hypervisor.Instance(m.guest, m.epoch).RunsIsolated
}

// reportStale proposes that the replica is out of sync until the cluster state shows that, or ctx ends. If to is not
// "", the state must also show that host as the replica's. It reports whether the state does.
func (m *mirror) reportStale(ctx context.Context, to string) bool {
	for ctx.Err() == nil {
		s, g, ok := m.current()
		host := cmp.Or(to, g.Replica.Host, m.journal().Host)
		switch {
		case ok && (host == "" || m.mayWriteAlone(s, false) && (to == "" || g.Replica.Host == to)):
			return true
		case ok:
			m.report(ctx, g, replicated.ReportReplica{To: host})
		default:
			clock.Pause(ctx, idlePoll)
		}
	}
	return false
}

// giveUp lets the guest's writes bypass the replica as soon as that is allowed. It returns when the cluster state shows
// the replica as out of sync, or when ctx ends.
func (m *mirror) giveUp(ctx context.Context) {
	reported := make(chan struct{})
	go func() { m.reportStale(ctx, ""); close(reported) }()
	wait := aloneWait
	if m.impatient() {
		wait = briefAloneWait
	}
	for began := time.Now(); m.complete.Load() && ctx.Err() == nil; clock.Pause(ctx, statePoll) {
		if m.mayWriteAlone(m.keeper.State(), time.Since(began) > wait) && removeComplete(m.dir) == nil {
			m.complete.Store(false)
		}
	}
	if !m.complete.Load() {
		m.proxy.set(refusing, nil)
	}
	<-reported
}

// stoppedWait is how long reportStopped waits for the cluster state to show that a guest has no instance.
const stoppedWait = 10 * time.Second

// reportStopped proves the replica of a guest that has stopped in order, so that it can start on either host whatever
// its failover policy is. r is the receipt of its images.
func (m *mirror) reportStopped(ctx context.Context, r *receipt) {
	ctx, cancel := context.WithTimeout(ctx, stoppedWait)
	defer cancel()
	was := m.keeper.State().Guests[m.guest]
	for ; ctx.Err() == nil; clock.Pause(ctx, idlePoll) {
		g := m.keeper.State().Guests[m.guest]
		if g.Epoch != was.Epoch || g.Replica.Index != was.Replica.Index || g.Replica.Host != r.Peer ||
			!g.Replica.InSync || g.Replica.Proved || r.valid() == nil {
			return
		}
		if len(g.MayRun) == 0 {
			m.report(ctx, g, replicated.ReportReplica{To: r.Peer, InSync: true, Stopped: true,
				Differs: m.journal().differs(g), Generation: g.Replica.Generation})
		}
	}
}
