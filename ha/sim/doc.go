// Package sim is a deterministic simulator that runs a cluster of agent.Agents on one goroutine, driven by a seed.
//
//	agent.Agent <--events--  daemon  <--delays-- processes, migrations, holder, watchdog, power
//	    |                      ^
//	    +------actions---------+---- network (delay, loss, replay, one-way cuts) ---- log
//
// The package models everything around the agents. It follows appliance/daemon, migrate/move and ha/raftlog in which
// goroutine waits for which, what is dropped, and what is written first. "True time" is the simulator's reference
// time. Each host reads it through its own clock, whose rate is off by up to Timing.DriftPPM.
//
// A run has two phases. In the first phase the seed generates faults (faults.go) and operator requests (operators.go).
// Each seed uses about half of the fault kinds. Faults occur at random times, and more often at a step of a move or at
// a Raft commit. Some faults are targeted: every operation with a deadline happens just before it (onEdge), a daemon
// hangs at the very end of its lease (lastMoment), or a deposed leader reads old responses (staleLeader). In the second
// phase all faults end, and the cluster must converge.
//
// The checkers keep their own records, based on the simulated processes and true time. check.go checks instances and
// Raft entries. checklease.go checks leases, watchdogs and needless stops. claims.go checks starts without a
// quorum. Each check documents its invariant.
//
// Mutation testing measures the checkers. `make test-long ONLY=mutants` breaks the rules in ha/ one at a time
// (mutants/list.go) and counts the seeds needed to detect each.
//
// The simulator does not run the Raft library. log.go models a linearizable log with terms, in which a proposer learns
// only what raftlog would report. members.go tracks the voters and how many entries each has on disk. A disk that
// silently loses acknowledged entries is not simulated, because Raft does not tolerate that.
//
// The simulator is one large package because its parts call each other in both directions. The checkers use 85 names
// from the rest, and the rest uses 28 of theirs. For the Raft log and the network the figures are 54 and 43, and for
// the migrations 42 and 13. Separate packages would export all those names and need interfaces, but would hide nothing.
package sim
