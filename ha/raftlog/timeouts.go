package raftlog

import (
	"sync/atomic"
	"time"
)

// timeouts derives the network timeouts from the election timeout. Each has a minimum that suits servers that answer
// within milliseconds, and grows with Config.Election for slow hosts. A timeout that is too short adds load, because
// the TLS handshake is repeated: with fixed timeouts, three hosts with 1% of a CPU each never managed to bootstrap a
// site.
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

// resend returns the interval at which an unanswered datagram is sent again. With 30% loss in each direction of two
// LANs, all ten attempts of one election timeout fail about once in a million times.
func (t timeouts) resend() time.Duration { return t.election() / 10 }

// nextLAN returns the delay before dial tries the next LAN. A working LAN responds in 1 ms, or in 100 ms on a host with
// busy CPUs.
func (t timeouts) nextLAN() time.Duration { return t.atLeast(200*time.Millisecond, 0.25) }

// connect returns how long a host may be silent before a request to it fails. It bounds how long a powered-off host
// delays a query to all hosts.
func (t timeouts) connect() time.Duration { return t.atLeast(1500*time.Millisecond, 1.5) }

// handshake returns the time in which a client must complete the TLS handshake and send its greeting.
func (t timeouts) handshake() time.Duration { return t.atLeast(3*time.Second, 3) }

// answer returns the timeout for a query, which may include a membership change.
func (t timeouts) answer() time.Duration { return t.atLeast(5*time.Second, 3) }

// survey returns how long Begin and Recover wait for the answers of the other hosts.
func (t timeouts) survey() time.Duration { return t.atLeast(3*time.Second, 3) }

// join returns how long Begin waits for the other hosts to become voters. Each of them needs two join requests.
func (t timeouts) join() time.Duration { return t.atLeast(10*time.Second, 3) }

// reportedLeader returns how long this host trusts another host's statement about who the leader is. That is until the
// next query.
func (t timeouts) reportedLeader() time.Duration { return t.atLeast(3*time.Second, 3) }

// joinInterval returns the time between the join requests of a host that is not an active member. fastJoinInterval
// applies instead during fastRejoinPeriod.
func (t timeouts) joinInterval() time.Duration     { return t.atLeast(time.Second, 1) }
func (t timeouts) fastJoinInterval() time.Duration { return t.atLeast(200*time.Millisecond, 0.25) }

// liveBoot returns how long a machine counts as alive after its last message. A reboot takes much longer.
func (t timeouts) liveBoot() time.Duration { return 2 * t.election() }

// apply returns how long a proposal may wait for Raft to accept it.
func (t timeouts) apply() time.Duration { return t.atLeast(2*time.Second, 1) }
