// Package sim runs whole clusters of agent.Agents on one goroutine, from a seed.
//
//	agent.Agent <--events--  daemon  <--delays-- processes, gateways, watchdog, power
//	    |                      ^
//	    +------actions---------+---- network (delay, loss, replay, one-way cuts) ---- log
//
// Everything around the agents is made here and follows what appliance/daemon,
// migrate/move and ha/raftlog do: which goroutine waits for which, what is
// dropped, what is written before what. Time is true time; each host sees it
// through a clock of its own that is wrong by up to Timing.DriftPPM.
//
// A run has two halves. In the first, faults come from the seed (faults.go) and
// operators give orders (operators.go). Each seed knows half of the kinds of faults.
// They come at any time, and more often at a step of a move or of the log. Some are
// aimed: whatever has a deadline happens just before it (onEdge), a daemon hangs at
// the very end of its lease (lastMoment), a deposed leader reads old answers
// (deafLeader). Then all faults end, and the cluster must come to rest.
//
// The checkers keep books of their own, on simulated processes and true time: check.go
// on copies and the log, checklease.go on leases, watchdogs and guests that were stopped
// for nothing. What they hold against the cluster is written at each of them.
//
// How good they are is measured: `make test-long ONLY=mutants` breaks the rules of ha/ one at
// a time (mutants/list.go) and counts the seeds that it takes to find each.
//
// The raft library itself is not run: log.go is a linearizable log with terms,
// of which a proposer learns no more than raftlog tells, and members.go knows which
// hosts vote and how much of the log each has on its disk. A disk that loses what it
// had confirmed, without anybody noticing, is not simulated: raft does not survive it.
//
// All of this is one package, larger than others here, because its parts call each other
// both ways. The checkers use 85 names of the rest, and the rest 28 of theirs; for the log
// with the network it is 54 and 43, for the gateways 42 and 13. As packages they would
// export these names, and need interfaces for the way back, without hiding anything.
package sim
