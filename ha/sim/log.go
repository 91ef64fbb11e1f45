package sim

import (
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// raftLog models the Raft log as a linearizable log with terms. An entry is pending from when a leader accepts it
// until a quorum has it. If the leader changes meanwhile, a prefix of the pending entries survives and the rest is
// lost, and the proposer does not learn which. See members.go for the voters.
type raftLog struct {
	w       *World
	states  []replicated.State // after each committed entry; states[0] is empty
	entries []*entry           // applying entries[i] produced states[i+1]
	voters  members            // the latest Raft membership
	term    uint64             // the latest term
	leader  *host              // leader of that term; nil if there is none
	ready   bool
	pending []*entry
	stalled time.Duration // simulated time until which disk writes are stalled
	without time.Duration // simulated time since which there has been no leader with a quorum

	reconfigured time.Duration // simulated time of the last change of the voters
}

type entry struct {
	term    uint64
	command replicated.Command
	at      *host
	answer  func(replicated.Result) // nil if no caller is waiting
}

// raft is one host's local Raft state.
type raft struct {
	term    uint64
	leads   uint64 // the term in which the host believes that it leads, after the barrier
	leader  string // the leader that the host knows of
	applied int
	oust    bool // a notice that the host was deposed is pending

	lineage     replicated.Lineage // set only in runs with a recovery
	superseded  bool               // the host still has the log from before the recovery
	incarnation int                // increases when the host loses its Raft log
	stored      int                // committed entries on its disk
	knows       members            // the Raft membership that the host knows
	replica     *replicated.State  // the host's own state since a snapshot; nil to use raftLog.states
	followed    int                // entries since that snapshot
	behind      bool               // see World.leftBehind
}

func (l *raftLog) init(w *World) {
	l.w, l.states, l.voters = w, []replicated.State{replicated.NewState()}, members{}
}

func (l *raftLog) state() replicated.State { return l.states[len(l.states)-1] }

// heartbeat updates the followers, deposes stale leaders and runs elections.
func (l *raftLog) heartbeat() {
	w := l.w
	for _, h := range w.hosts {
		l.depose(h)
	}
	if l.leader != nil && !l.quorum(l.leader) && w.now-l.without > w.between(500*time.Millisecond, time.Second) {
		w.logf(l.leader.name, "has lost its quorum")
		l.leader = nil
	}
	if l.leader != nil && l.quorum(l.leader) {
		l.without = w.now
		l.commit()
		for _, h := range w.hosts {
			l.catchUp(h)
			l.configure(h)
		}
		return
	}
	eager := 0.15 // chance of an election in these 100 ms; lower for runs with faults
	if w.Script != nil || w.check.converged {
		eager = 0.5
	}
	if l.leader == nil && w.chance(eager) {
		l.elect(pick(w, w.hosts))
	}
}

// depose notifies a stale leader, after a random delay, that it no longer leads. In real Raft this happens when the
// host sees the new term, or after a while without a quorum.
func (l *raftLog) depose(h *host) {
	if h.raft.leads == 0 || h.raft.leads == l.term && l.leader == h || h.raft.oust || h.d == nil || h.log() != l {
		return
	}
	h.raft.oust = true
	d, term := h.d, h.raft.leads
	d.after(l.w.often(300*time.Millisecond, 20*time.Second), func() {
		h.raft.oust = false
		if h.raft.leads == term {
			h.raft.leads, h.raft.leader = 0, ""
			d.post(agent.LeadershipChanged{})
		}
	})
}

// elect makes h the leader if a quorum votes for it.
func (l *raftLog) elect(h *host) {
	w := l.w
	votes := l.votes(h)
	if votes == nil || l.leader == h {
		return
	}
	l.term++
	l.leader, l.ready, l.without = h, false, w.now
	w.Stats.Elections++
	for _, v := range votes {
		v.raft.term = l.term
	}
	w.logf(h.name, "elected in term %d by %d", l.term, len(votes))
	if lost := len(l.entries) - h.raft.stored; lost > 0 {
		w.check.fail("%s leads, and %d committed entries are lost", h.name, lost)
		return
	}
	keep := w.rng.IntN(len(l.pending) + 1)
	for i, e := range l.pending {
		if i < keep || e.at == h {
			l.apply(e)
		} else {
			w.logf(h.name, "an entry of term %d is lost: %s", e.term, describe(e.command))
		}
	}
	l.pending = nil
	for _, v := range votes {
		v.raft.stored = len(l.entries)
	}
	l.becomeReady(h, h.d, l.term)
}

// becomeReady announces the leadership to the agent once a quorum has committed the new leader's first entry (the Raft
// barrier).
func (l *raftLog) becomeReady(h *host, d *daemon, term uint64) {
	d.after(l.w.often(50*time.Millisecond, time.Second), func() {
		if l.leader != h || l.term != term {
			return
		}
		if !l.quorum(h) {
			l.becomeReady(h, d, term)
			return
		}
		if l.state().Level > h.release {
			l.leader = nil // the host's release is too old, so it gives up the leadership
			return
		}
		l.ready, h.raft.leads, h.raft.leader = true, term, h.name
		h.raft.knows = l.voters // its voters had the latest membership
		l.deliver(h)
		d.post(agent.LeadershipChanged{Leader: true, Term: term})
		l.learnSilences(d, term)
		d.registerSite()
	})
}

// drop handles the exit of a daemon. The host stops leading, and its pending proposals get no response.
func (l *raftLog) drop(h *host) {
	if l.leader == h {
		l.leader = nil
	}
	for _, e := range l.pending {
		if e.at == h {
			e.answer = nil
		}
	}
}

// propose submits a command on h, like raftlog.Propose. It returns false if the command was certainly not appended.
func (l *raftLog) propose(h *host, c replicated.Command, answer func(replicated.Result)) bool {
	if h.raft.leads == 0 {
		return false
	}
	if h.raft.leads != l.term || l.leader != h && l.leader != nil {
		l.w.logf(h.name, "a deposed leader accepts and loses %s", describe(c))
		return true
	}
	if c.HostGone != nil {
		l.w.maybeRevive(l.w.host(c.HostGone.Host))
	}
	e := &entry{term: h.raft.leads, command: c, at: h, answer: answer}
	held := 0.03
	if c.HostGone != nil {
		held = 0.5
	}
	if w := l.w; !w.faulty() || !w.chance(held) {
		l.take(e)
		return true
	}
	// Delay the command, or a duplicate of it, before it reaches the Raft log.
	late := *e
	if l.w.chance(0.5) {
		late.answer = nil
		l.take(e)
	}
	l.w.after(l.w.between(0, 10*time.Second), func() {
		if l.leader == h && l.term == late.term && l.ready {
			l.take(&late)
		}
	})
	return true
}

func (l *raftLog) take(e *entry) {
	w := l.w
	l.pending = append(l.pending, e)
	if w.faulty() && w.chance(0.02) {
		l.stalled = w.now + w.between(0, 5*time.Second) // the leader keeps leading and granting leases meanwhile
	}
	w.after(w.often(20*time.Millisecond, 2*time.Second), l.commit)
}

// commit applies the pending entries if the leader has a quorum.
func (l *raftLog) commit() {
	if len(l.pending) == 0 || l.leader == nil || !l.ready || l.w.now < l.stalled || !l.quorum(l.leader) {
		return
	}
	for len(l.pending) > 0 {
		e := l.pending[0]
		l.pending = l.pending[1:]
		l.apply(e)
	}
	l.store()
	l.deliver(l.leader)
	for _, h := range l.w.hosts {
		if h != l.leader {
			l.w.after(l.w.often(20*time.Millisecond, 2*time.Second), func() { l.catchUp(h) })
		}
	}
}

func (l *raftLog) apply(e *entry) {
	next, result := applyAs(newRelease, l.state(), e)
	if l.w.Trace != nil {
		verdict := "ok"
		if !result.OK() {
			verdict = "REFUSED (" + string(result.Code) + "): " + result.Text
		}
		l.w.logf("=", "%d: %s: %s", next.Index, describe(e.command), verdict)
	}
	before := l.state()
	l.states, l.entries = append(l.states, next), append(l.entries, e)
	l.leader.raft.stored = len(l.entries)
	l.w.disown(before, next, e.command)
	if result.OK() {
		l.w.adopted(e.command)
	}
	if l == &l.w.log {
		l.w.check.applied(before, next, e.command, result)
	}
	if c := e.command.ReplaceHost; c != nil && result.OK() {
		l.w.after(0, func() { l.w.installReplacement(l.w.host(c.Host)) })
	}
	if result.OK() {
		l.w.maybeInjectFault(1, l.w.hosts...)
	}
	if e.command.Assign != nil && result.OK() {
		l.w.maybeInjectFault(2, l.w.host(e.command.Assign.To))
		l.w.maybeIsolateAssignee(l.w.host(e.command.Assign.To))
	}
	if e.answer != nil && e.at.d != nil {
		e.at.d.after(time.Millisecond, func() { e.answer(result) })
	}
}

// catchUp replicates the Raft log to a follower that the leader can reach.
func (l *raftLog) catchUp(h *host) {
	if l.leader == nil || h == l.leader || !h.up() || !l.leader.up() || !l.linked(h, l.leader) {
		return
	}
	h.joins(l)
	if h.raft.term < l.term {
		h.raft.term = l.term
	}
	h.raft.leader, h.raft.knows = l.leader.name, l.voters
	if l.ready {
		h.raft.stored = len(l.entries)
		l.deliver(h)
	}
}

func (l *raftLog) deliver(h *host) {
	n := len(l.entries)
	if h.d == nil || h.raft.applied >= n {
		return
	}
	state := l.states[n]
	if h.raft.replica != nil {
		state = l.follow(h, n)
	}
	h.raft.applied = n
	h.d.post(agent.StateChanged{State: state})
}

// restart loads the state that a new daemon finds on disk, possibly from a snapshot. That state may be older than
// what the previous daemon had applied, until a leader sends the commit index.
func (l *raftLog) restart(h *host) {
	r := &h.raft
	r.leads, r.leader, r.oust, r.replica, r.followed = 0, "", false, nil, 0
	if r.lineage.ID != "" {
		h.d.post(agent.LogChanged{Log: r.lineage})
	}
	r.applied = max(0, min(r.applied, r.stored)-l.w.rng.IntN(20))
	state := l.states[r.applied]
	if l.w.faulty() && l.w.chance(0.3) || h.release == oldRelease {
		state = l.w.check.snapshot(state)
		r.replica = &state
	}
	h.d.post(agent.StateChanged{State: state})
	h.d.post(agent.LeadershipChanged{})
}
