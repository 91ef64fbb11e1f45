package sim

import (
	"strconv"
	"time"

	"bumpless/ha/agent"
)

// leases is what a daemon needs to ask for them, to serve them and to pet the
// watchdog by them.
type leases struct {
	desk        map[string][]func(agent.LeaseReply) // requests that wait for the agent's answer
	asked       map[time.Duration]time.Duration     // own clock -> true time of lease requests
	heard       bool                                // the leader answered the last request
	order       petOrder
	allowed     time.Duration // the longest watchdog timeout that the last lease allowed
	keptTimeout time.Duration // the timeout that the watchdog kept instead of the requested one, or 0
	questions   []*question
	nonces      uint64
}

type petOrder struct {
	agent.PetWatchdog
	pet bool
	at  time.Duration
}

func newLeases() leases {
	return leases{desk: map[string][]func(agent.LeaseReply){}, asked: map[time.Duration]time.Duration{}}
}

// pet is the petting goroutine: the newest order counts, and the clock is
// looked at last (watchdog.Policy).
func (d *daemon) pet(o petOrder) {
	d.order = o
	if o.MaxTimeout != 0 {
		d.allowed = o.MaxTimeout
	}
	pause := d.h.w.often(time.Millisecond, d.h.w.Timing.WatchdogTimeout/2)
	if left := d.h.trueTime(o.NotAfter - d.h.clock()); d.h.onEdge() && left > 0 && left < o.Timeout/2 {
		pause = left - time.Microsecond
	}
	d.after(pause, func() {
		o, now := d.order, d.h.clock()
		if !o.pet || o.NotAfter != 0 && now > o.NotAfter || now-o.at > o.Timeout/2 {
			return
		}
		timeout := d.h.setWatchdogTimeout(o.Timeout)
		if d.keptTimeout = 0; timeout != o.Timeout {
			d.keptTimeout = timeout
		}
		if o.MaxTimeout != 0 && timeout > o.MaxTimeout {
			return
		}
		d.h.pet()
		if o.Confirm && !d.h.dog.broken {
			d.post(agent.WatchdogPetted{NotAfter: o.NotAfter, Timeout: timeout})
		}
	})
}

func deskKey(host string, askedAt time.Duration) string {
	return host + "/" + strconv.FormatInt(int64(askedAt), 10)
}

// askLease is the asker's side: it asks the leader, and when that did not answer
// last time every host: one that does not lead passes the question on. A request
// without an answer is not reported.
func (d *daemon) askLease(a agent.AskLease, end func()) {
	d.after(d.h.timing().Lease/2, end)
	everywhere := !d.heard
	d.heard = false
	for _, o := range d.h.w.hosts {
		if o.name != d.h.raft.leader && !everywhere {
			continue
		}
		if o.name == d.h.name {
			o = d.h // also on a spare
		}
		d.h.w.net.call(d, o, func(there *daemon, answer func(func())) {
			there.passOn(d.h, a, func(r agent.LeaseReply) { answer(func() { d.leaseAnswered(r) }) })
		})
	}
}

// leaseAnswered hands the reply to the agent; on a host at the edge when the lease that
// it brings is about to end.
func (d *daemon) leaseAnswered(r agent.LeaseReply) {
	d.heard = d.heard || r.Granted
	pause := time.Duration(0)
	if end := d.asked[r.AskedAt] + d.h.trueTime(d.timing.With(r.Terms.Timing).Lease); d.h.onEdge() {
		pause = max(0, end-d.h.w.now-d.h.w.between(0, 300*time.Millisecond))
	}
	d.after(pause, func() { d.post(r) })
}

// passOn answers a lease request as the leader, or brings it to the leader.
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
			return // passed on once only
		}
		there.serveLease(asker, a, func(r agent.LeaseReply) {
			back(func() {
				d.h.w.Stats.Relayed++
				answer(r)
			})
		})
	})
}

// serveLease is the leader's side. A request that no quorum confirms in time is
// handed to the agent as such.
func (d *daemon) serveLease(host *host, a agent.AskLease, answer func(agent.LeaseReply)) {
	key, boot := deskKey(host.name, a.AskedAt), host.boot()
	decide := func(verified bool, index uint64) {
		d.desk[key] = append(d.desk[key], answer)
		d.after(d.h.timing().Lease/2, func() { delete(d.desk, key) })
		d.post(agent.LeaseRequested{Host: host.name, AskedAt: a.AskedAt, Verified: verified, Index: index,
			Boot: boot, Hardware: []string{host.machine}, WatchdogTimeout: a.WatchdogTimeout})
	}
	confirmed := false
	d.h.w.log.confirm(d, func(index uint64) {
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
	key := deskKey(host, r.AskedAt)
	waiting := d.desk[key]
	delete(d.desk, key)
	for _, answer := range waiting {
		answer(r)
	}
}

// question is one confirmation that is under way at a leader.
type question struct {
	nonce, term uint64
	agree       map[string]bool
	done        func(index uint64)
}

// confirm is raftlog.Confirm: a quorum is asked whether it is still in the
// leader's term, and every answer is given after the call.
func (l *raftLog) confirm(d *daemon, done func(index uint64)) {
	h := d.h
	if h.raft.leads == 0 || h.raft.term != h.raft.leads {
		return
	}
	d.nonces++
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
			term := there.h.raft.term
			answer(func() { d.answered(o, nonce, term) })
		})
	}
	d.answered(h, q.nonce, h.raft.term)
}

// answered takes in one host's answer. Only the question that it was asked may
// count it: an older answer is about an older time.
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
				q.done(d.h.w.log.states[r.applied].Index)
			}
			return
		}
	}
}
