// Package raftlog replicates replicated.State with hashicorp/raft and raft-boltdb.
// It is a thin bridge: what a command means is decided in replicated.Apply, and
// nothing is decided here but who takes part.
//
// What it guarantees to the agents that act upon it:
//
//   - Propose returns once the command has been applied on this host, or says
//     whether it may still be applied (ErrUnknownFate) or never will be.
//   - A subscriber sees states in order, newest wins, and never a leadership
//     that overtakes the state it rests on: leadership is announced only after
//     a barrier.
//   - Confirm proves that this host leads at a moment AFTER the call. raft's
//     own VerifyLeader does not: it also counts an answer to an older request
//     that waited in a socket's buffer while the process was frozen, which
//     would let a deposed leader that thaws grant a lease.
//
// # Who takes part
//
// Begin makes a site's log, once, on one host. Every other host asks until the
// leader takes it in: first without a vote, and with one when it has the log.
//
//	no log --Begin--> votes
//	no log --asks, the leader adds it--> gets the log --has caught up--> votes
//	votes --disk fails--> follows in memory, without a vote --disk serves--> votes
//	votes --log lost or damaged--> no log, under another name (see member)
//	votes --removed by order--> told so, until it is added again
//
// A log is known by a name of its own, NAME/INCARNATION, and not by its host's
// addresses. A host that lost its log is another member: it cannot vote a second
// time in a term, nor count for entries that it lost.
//
// # The disk
//
// The log is read into memory when it is opened, and written to disk before memory.
// The first write that fails ends the raft instance before raft learns of it: raft
// panics where it cannot write its term.
//
// Hosts talk over mutual TLS 1.3 with the certificates of the site; a peer's
// certificate must carry the name of a known host, and the right one.
package raftlog
