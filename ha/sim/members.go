package sim

import (
	"maps"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// members is the set of Raft voters. It maps each host name to the incarnation of that host's Raft log. A host that
// lost its Raft log has a new incarnation. It votes again only after the leader has removed the old incarnation and
// brought the new one up to date. Only one member changes at a time. A members value is never modified in place.
type members map[string]int

func (m members) has(h *host) bool {
	incarnation, in := m[h.name]
	return in && !h.spare && incarnation == h.raft.incarnation
}

func (m members) with(h *host) members {
	next := maps.Clone(m)
	next[h.name] = h.raft.incarnation
	return next
}

func (m members) without(name string) members {
	next := maps.Clone(m)
	delete(next, name)
	return next
}

func (h *host) up() bool { return h.on && h.d != nil && !h.d.frozen }

// linked reports whether a and b both belong to this log and can exchange messages.
func (l *raftLog) linked(a, b *host) bool {
	return a.log() == l && b.log() == l && l.w.net.linked(a, b)
}

// quorum reports whether h and the hosts that it can reach are a majority of the voters.
func (l *raftLog) quorum(h *host) bool { return l.reached(h, l.voters)*2 > len(l.voters) }

func (l *raftLog) reached(h *host, m members) (n int) {
	if !h.up() || h.log() != l {
		return 0
	}
	for _, o := range l.w.hosts {
		if m.has(o) && (o == h || o.up() && l.linked(h, o)) {
			n++
		}
	}
	return n
}

// votes returns the hosts that vote for h, or nil if they are no majority. A host votes for a candidate that has
// stored at least as many entries as it has.
func (l *raftLog) votes(h *host) (list []*host) {
	if !h.up() || h.log() != l || !l.voters.has(h) {
		return nil
	}
	for _, o := range l.w.hosts {
		if l.voters.has(o) && (o == h || o.up() && l.linked(h, o)) && o.raft.stored <= h.raft.stored {
			list = append(list, o)
		}
	}
	if len(list)*2 <= len(l.voters) {
		return nil
	}
	return list
}

// store writes the committed entries to the disks of a bare majority. The others get them with the next heartbeat.
func (l *raftLog) store() {
	n := 1
	for i := range l.w.hosts {
		h := l.w.hosts[(i+int(l.term))%len(l.w.hosts)]
		if n*2 > len(l.voters) {
			return
		}
		if h != l.leader && l.voters.has(h) && h.up() && l.linked(h, l.leader) {
			h.raft.stored = len(l.entries)
			n++
		}
	}
}

// configure lets the leader add or remove h as a voter, one membership change at a time, each with the current quorum.
func (l *raftLog) configure(h *host) {
	if of := l.state().Hosts[h.name]; !of.HasVote() {
		if of.Service == plan.Removed || len(l.voters) > replicated.LeastVoters {
			l.exclude(h.name)
		}
		return
	}
	if l.voters.has(h) || h.spare || !h.up() || !l.ready || l.leader == nil || !l.linked(h, l.leader) ||
		!l.w.chance(0.2) {
		return
	}
	if _, old := l.voters[h.name]; old {
		l.exclude(h.name)
		return
	}
	if h.raft.stored == len(l.entries) {
		l.voters, l.reconfigured = l.voters.with(h), l.w.now
		l.leader.raft.knows = l.voters
		l.w.Stats.Joined++
		l.w.logf(h.name, "votes with log %d; %d voters", h.raft.incarnation, len(l.voters))
	}
}

// exclude removes a voter, unless that would leave no quorum.
func (l *raftLog) exclude(name string) {
	next := l.voters.without(name)
	if len(next) == len(l.voters) || l.leader == nil || l.leader.name == name ||
		l.reached(l.leader, next)*2 <= len(next) {
		return
	}
	l.voters, l.leader.raft.knows, l.reconfigured = next, next, l.w.now
	l.w.logf(name, "is no longer a voter; %d voters", len(next))
}

// loseLog replaces the disk of a host that is off. It does nothing if too few voters would keep their Raft log,
// because that case needs an operator (`bumpless site recover`).
func (l *raftLog) loseLog(h *host) {
	left := 0
	for _, o := range l.w.hosts {
		if o != h && l.voters.has(o) {
			left++
		}
	}
	if left*2 <= len(l.voters) {
		return
	}
	l.w.Stats.LostLogs++
	l.w.logf(h.name, "has lost its log")
	h.raft = raft{incarnation: h.raft.incarnation + 1}
}

// firstVoters makes all hosts voters, as bootstrapping the cluster does.
func (l *raftLog) firstVoters() {
	for _, h := range l.w.hosts {
		h.raft.incarnation = 1
		l.voters = l.voters.with(h)
	}
	for _, h := range l.w.hosts {
		h.raft.knows = l.voters
	}
}

// absentFor is how long a host must be off before an operator removes its vote.
const absentFor = 5 * time.Second

// takeOut removes the vote of a host that has been off for long, such as a witness under repair. The host votes again
// when it returns.
func takeOut(w *World, h *host) {
	if l := &w.log; !h.on && w.now-h.ended > absentFor && l.voters.has(h) && l.leader != nil && l.quorum(l.leader) {
		l.exclude(h.name)
	}
}
