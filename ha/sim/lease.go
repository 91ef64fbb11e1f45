package sim

import (
	"strconv"
	"time"

	"bumpless/ha/agent"
)

// leases holds a daemon's state for requesting leases and serving lease requests.
type leases struct {
	pendingLeases map[string][]func(agent.LeaseReply) // requests that wait for the agent's answer
	// maps the time of each lease request on the host's clock to the time on the simulator's global clock
	asked     map[time.Duration]time.Duration
	granted   bool // the leader granted the last request
	questions []*question
	nonces    uint64
}

func newLeases() leases {
	return leases{pendingLeases: map[string][]func(agent.LeaseReply){}, asked: map[time.Duration]time.Duration{}}
}

func leaseKey(host string, askedAt time.Duration) string {
	return host + "/" + strconv.FormatInt(int64(askedAt), 10)
}

// askLease sends a lease request to the leader. If the previous request was not granted, it sends the request to every
// host, and followers relay it. A missing response is not reported to the agent.
func (d *daemon) askLease(a agent.AskLease, end func()) {
	d.after(d.h.timing().Lease/2, end)
	everywhere := !d.granted
	d.granted = false
	for _, o := range d.h.w.hosts {
		if o.name != d.h.raft.leader && !everywhere {
			continue
		}
		if o.name == d.h.name {
			o = d.h // a spare has the same name, but must send to itself
		}
		d.h.w.net.call(d, o, func(there *daemon, answer func(func())) {
			there.passOn(d.h, a, func(r agent.LeaseReply) { answer(func() { d.leaseAnswered(r) }) })
		})
	}
}

// leaseAnswered delivers a lease response to the agent. While the fault onEdge delays this host's operations, it holds
// the response back until the lease has nearly ended.
func (d *daemon) leaseAnswered(r agent.LeaseReply) {
	d.granted = d.granted || r.Granted
	pause := time.Duration(0)
	if end := d.asked[r.AskedAt] + d.h.trueTime(d.timing.With(r.Terms.Timing).Lease); d.h.onEdge() {
		pause = max(0, end-d.h.w.now-d.h.w.between(0, 300*time.Millisecond))
	}
	d.after(pause, func() { d.post(r) })
}

// passOn serves a lease request on the leader. On a follower it relays the request to the leader.
func (d *daemon) passOn(asker *host, a agent.AskLease, answer func(agent.LeaseReply)) {
	if d.h.raft.leads != 0 {
		d.serveLease(asker, a, answer)
		return
	}
	leader := d.h.w.host(d.h.raft.leader)
	if leader == nil || leader == asker || leader == d.h {
		return
	}
	d.h.w.net.call(d, leader, func(there *daemon, back func(func())) {
		if there.h.raft.leads == 0 {
			return // a request is relayed at most once
		}
		there.serveLease(asker, a, func(r agent.LeaseReply) {
			back(func() {
				d.h.w.Stats.Relayed++
				answer(r)
			})
		})
	})
}

// serveLease handles a lease request on the leader. If no quorum confirms the leadership in time, it delivers the
// request to the agent as unverified.
func (d *daemon) serveLease(host *host, a agent.AskLease, answer func(agent.LeaseReply)) {
	key, sender := leaseKey(host.name, a.AskedAt), host.identity()
	decide := func(verified bool, index uint64) {
		d.pendingLeases[key] = append(d.pendingLeases[key], answer)
		d.after(d.h.timing().Lease/2, func() { delete(d.pendingLeases, key) })
		d.post(agent.LeaseRequested{Host: host.name, AskedAt: a.AskedAt, Verified: verified, Index: index,
			Sender: sender, Hardware: host.ports(), Applied: a.Applied, WatchdogTimeout: a.WatchdogTimeout})
	}
	confirmed := false
	d.h.log().confirm(d, host.name, func(index uint64) {
		confirmed = true
		decide(true, index)
	})
	if !confirmed {
		d.after(d.h.timing().Lease/2, func() {
			if !confirmed {
				decide(false, 0)
			}
		})
	}
}

func (d *daemon) answerLease(host string, r agent.LeaseReply) {
	key := leaseKey(host, r.AskedAt)
	waiting := d.pendingLeases[key]
	delete(d.pendingLeases, key)
	for _, answer := range waiting {
		answer(r)
	}
}

// question is a leader's pending request to the other hosts to confirm that it is still the leader.
type question struct {
	nonce, term uint64
	agree       map[string]bool
	done        func(index uint64)
}

// confirm models raftlog.Confirm. It asks a quorum whether they are still in the leader's term, and counts only
// responses that were sent after the call. holder is the host that has requested a lease, or "".
func (l *raftLog) confirm(d *daemon, holder string, done func(index uint64)) {
	h := d.h
	if h.raft.leads == 0 || h.raft.term != h.raft.leads {
		return
	}
	d.nonces++
	d.confirmed[holder] = h.clock()
	q := &question{nonce: d.nonces, term: h.raft.leads, agree: map[string]bool{}, done: done}
	d.questions = append(d.questions, q)
	if l.w.Break == NoQuorumLease {
		q.agree = map[string]bool{"a": true, "b": true, "c": true, "w": true}
	}
	for _, o := range l.w.hosts {
		if o == h || !h.raft.knows.has(o) {
			continue
		}
		nonce := q.nonce
		l.w.net.call(d, o, func(there *daemon, answer func(func())) {
			if there.h != o || o.log() != l { // a spare at the same address has another member ID
				return
			}
			there.confirmed[holder] = there.h.clock()
			term := there.h.raft.term
			answer(func() { d.answered(o, nonce, term) })
		})
	}
	d.answered(h, q.nonce, h.raft.term)
}

// answered counts one host's response. The response counts only for the confirmation with the same nonce, because an
// older response proves nothing about a later time.
func (d *daemon) answered(o *host, nonce, term uint64) {
	r := &d.h.raft
	for i := 0; i < len(d.questions); i++ {
		q := d.questions[i]
		if q.nonce != nonce || q.term != term {
			continue
		}
		q.agree[o.name] = true
		if len(q.agree)*2 > len(r.knows) {
			d.questions = append(d.questions[:i:i], d.questions[i+1:]...)
			if r.leads == q.term && r.term == q.term {
				q.done(d.h.log().states[r.applied].Index)
			}
			return
		}
	}
}
