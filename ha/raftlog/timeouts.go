package raftlog

import (
	"sync/atomic"
	"time"
)

// timeouts are how long others are waited for. Each wait is right for servers that answer in
// milliseconds, and longer where the site's hosts are slow: Config.Election says how long a
// living leader may be silent. A wait that is too short costs a slow host twice, since the
// handshake is made again: three hosts with a hundredth of a CPU each never began a site.
type timeouts struct{ electionNs *atomic.Int64 }

func newTimeouts(election time.Duration) timeouts {
	t := timeouts{new(atomic.Int64)}
	t.electionNs.Store(int64(election))
	return t
}

// election returns Config.Election, or what Log.SetElection has set since.
func (t timeouts) election() time.Duration { return time.Duration(t.electionNs.Load()) }

func (t timeouts) atLeast(usual time.Duration, elections float64) time.Duration {
	return max(usual, time.Duration(elections*float64(t.election())))
}

// nextLAN is how long the next LAN's address waits for the one before: a live LAN answers
// in a millisecond, or in a hundred on a host whose CPUs are taken; a dead one never.
func (t timeouts) nextLAN() time.Duration { return t.atLeast(200*time.Millisecond, 0.25) }

// reach is how long a host may take to be connected: one that is switched off must not
// delay the others' answers for longer.
func (t timeouts) reach() time.Duration { return t.atLeast(1500*time.Millisecond, 1.5) }

// handshake until a caller has said who it is and what it wants.
func (t timeouts) handshake() time.Duration { return t.atLeast(3*time.Second, 3) }

// answer to a question about the log, which may need a change of the members.
func (t timeouts) answer() time.Duration { return t.atLeast(5*time.Second, 3) }

// lookAround for the other hosts' answers, before a site's log is begun.
func (t timeouts) lookAround() time.Duration { return t.atLeast(3*time.Second, 3) }

// join is how long a first start waits for the others, which takes two of their questions.
func (t timeouts) join() time.Duration { return t.atLeast(10*time.Second, 3) }

// told is how long another host's word counts about who leads: until the next one.
func (t timeouts) told() time.Duration { return t.atLeast(3*time.Second, 3) }

// joinEvery is how often a host asks to take part while it does not, hurryEvery when it had a
// part a moment ago.
func (t timeouts) joinEvery() time.Duration  { return t.atLeast(time.Second, 1) }
func (t timeouts) hurryEvery() time.Duration { return t.atLeast(200*time.Millisecond, 0.25) }

// apply is how long a command may wait to be entered into the log.
func (t timeouts) apply() time.Duration { return t.atLeast(2*time.Second, 1) }
