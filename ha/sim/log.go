package sim

import (
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// raftLog is the log: linearizable, with terms. An entry is pending from
// the moment a leader takes it until a quorum has it; when the leader changes
// meanwhile, a prefix of what is pending is kept and the rest is lost, and the
// proposer never learns which. Who votes: see members.go.
type raftLog struct {
	w       *World
	states  []replicated.State // after each committed entry; states[0] is empty
	entries []*entry           // entries[i] made states[i+1]
	voters  members            // of the newest configuration
	term    uint64             // the newest
	leader  *host              // of that term; nil when it is gone
	ready   bool
	pending []*entry
	stalled time.Duration // true time until which disks do not take entries
	without time.Duration // true time since which there is no leader with a quorum
}

type entry struct {
	term    uint64
	command replicated.Command
	at      *host
	answer  func(replicated.Result) // nil when nobody waits
}

// raft is what one host knows of the log.
type raft struct {
	term    uint64
	leads   uint64 // the term in which it leads after the barrier, by its own belief
	leader  string // as far as it knows
	applied int
	oust    bool // it is being told that it does not lead

	incarnation int               // made with the log; a new log is a new one
	stored      int               // committed entries on its disk
	knows       members           // the configuration that it knows
	replica     *replicated.State // applied by itself since a snapshot; nil: as the log's
	followed    int               // entries since that snapshot
	behind      bool              // see World.leftBehind
}

func (l *raftLog) init(w *World) {
	l.w, l.states, l.voters = w, []replicated.State{replicated.NewState()}, members{}
}

func (l *raftLog) state() replicated.State { return l.states[len(l.states)-1] }

// heartbeat keeps followers up to date, deposes and elects.
func (l *raftLog) heartbeat() {
	w := l.w
	for _, h := range w.hosts {
		l.depose(h)
	}
	if l.leader != nil && !l.quorum(l.leader) && w.now-l.without > w.between(500*time.Millisecond, time.Second) {
		w.say(l.leader.name, "has lost its quorum")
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
	eager := 0.15 // chance of trying in these 100 ms; under faults elections take longer
	if w.Script != nil {
		eager = 0.5
	}
	if l.leader == nil && w.chance(eager) {
		l.elect(pick(w, w.hosts))
	}
}

// depose tells a host that believes to lead, and does not, sooner or later:
// at once when it hears of the new term, after a while without a quorum.
func (l *raftLog) depose(h *host) {
	if h.raft.leads == 0 || h.raft.leads == l.term && l.leader == h || h.raft.oust || h.d == nil {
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
	w.say(h.name, "elected in term %d by %d", l.term, len(votes))
	if lost := len(l.entries) - h.raft.stored; lost > 0 {
		w.check.fail("%s leads, and %d committed entries are lost", h.name, lost)
		return
	}
	keep := w.rng.IntN(len(l.pending) + 1)
	for i, e := range l.pending {
		if i < keep || e.at == h {
			l.apply(e)
		} else {
			w.say(h.name, "an entry of term %d is lost: %s", e.term, describe(e.command))
		}
	}
	l.pending = nil
	for _, v := range votes {
		v.raft.stored = len(l.entries)
	}
	l.becomeReady(h, h.d, l.term)
}

// becomeReady announces leadership after a barrier that a quorum has.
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
			l.leader = nil // it does not understand the log, and gives the leadership away
			return
		}
		l.ready, h.raft.leads, h.raft.leader = true, term, h.name
		h.raft.knows = l.voters // who voted for it had the configuration
		l.deliver(h)
		d.post(agent.LeadershipChanged{Leader: true, Term: term})
		d.registerSite()
	})
}

// drop forgets a daemon that ended: a leader is gone, its answers too.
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

// propose enters a command at h, as raftlog.Propose does; false when it
// certainly did not enter.
func (l *raftLog) propose(h *host, c replicated.Command, answer func(replicated.Result)) bool {
	if h.raft.leads == 0 {
		return false
	}
	if h.raft.leads != l.term || l.leader != h && l.leader != nil {
		l.w.say(h.name, "a deposed leader takes %s: it is lost", describe(c))
		return true
	}
	if c.HostGone != nil {
		l.w.comeBack(l.w.host(c.HostGone.Host))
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
	// It is held up on its way into the log, or its repetition is.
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
		l.stalled = w.now + w.between(0, 5*time.Second) // leading, and granting leases, goes on
	}
	w.after(w.often(20*time.Millisecond, 2*time.Second), l.commit)
}

// commit applies what is pending, if a quorum has it.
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
		l.w.say("=", "%d: %s: %s", next.Index, describe(e.command), verdict)
	}
	before := l.state()
	l.states, l.entries = append(l.states, next), append(l.entries, e)
	l.leader.raft.stored = len(l.entries)
	l.w.check.applied(before, next, e.command, result)
	if result.OK() {
		l.w.tempt(1, l.w.hosts...)
	}
	if e.command.Assign != nil && result.OK() {
		l.w.tempt(2, l.w.host(e.command.Assign.To))
		l.w.keepFrom(l.w.host(e.command.Assign.To))
	}
	if e.answer != nil && e.at.d != nil {
		e.at.d.after(time.Millisecond, func() { e.answer(result) })
	}
}

// catchUp brings the log to a follower that the leader can talk with.
func (l *raftLog) catchUp(h *host) {
	if l.leader == nil || h == l.leader || !h.up() || !l.leader.up() || !l.w.net.linked(h, l.leader) {
		return
	}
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

// restart is what a new daemon finds on disk: perhaps less than the former one
// had applied, until a leader tells it what is committed. Its state may come out
// of a snapshot.
func (l *raftLog) restart(h *host) {
	r := &h.raft
	r.leads, r.leader, r.oust, r.replica, r.followed = 0, "", false, nil, 0
	r.applied = max(0, min(r.applied, r.stored)-l.w.rng.IntN(20))
	state := l.states[r.applied]
	if l.w.faulty() && l.w.chance(0.3) || h.release == oldRelease {
		state = l.w.check.snapshot(state)
		r.replica = &state
	}
	h.d.post(agent.StateChanged{State: state})
	h.d.post(agent.LeadershipChanged{})
}
