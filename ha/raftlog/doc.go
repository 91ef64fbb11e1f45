// Package raftlog replicates the cluster state (replicated.State) with hashicorp/raft and raft-boltdb. It is a thin
// bridge: replicated.Apply defines what each command does, and this package only manages the membership.
//
// It gives its callers three guarantees:
//
//   - Propose returns once the command has been applied on this host. Otherwise its error shows whether the command
//     may still be applied (ErrUnknownFate) or never will be (ErrNotLeader).
//   - A subscriber receives states in sequence, although it may skip some. It learns that this host is the leader only
//     after it has received all states of earlier leaders, because leadership is announced after a Raft barrier.
//   - Confirm proves that this host is the leader at a moment after the call. Raft's VerifyLeader does not: it also
//     counts a response to an older request that waited in a socket buffer while the process was frozen. A deposed
//     leader could then grant a lease when it resumes.
//
// # Membership
//
// Begin bootstraps a site's Raft log, once, on one host. Every other host sends join requests until the leader admits
// it, first as a non-voter and then, once it has caught up, as a voter. A site that grows by join tokens goes from one
// voter to three voters in one step.
//
//	no log --Begin--> voter
//	no log --join request--> non-voter --caught up--> voter
//	voter --disk fails--> in-memory non-voter --disk recovers--> voter
//	voter --log lost or damaged--> no log, new member ID (see store.Member)
//	voter --removed by an operator--> join requests are refused until the host is added again
//
// A member is identified by NAME/INCARNATION, not by the addresses of its host. A host that lost its log becomes a new
// member, so it cannot vote twice in a term or be counted for entries that it lost.
//
// # Identity
//
// Every request and response states the sender's site, log, member ID and boot (replicated.Identity). Every host
// refuses a log that is superseded or belongs to another site, a machine that was replaced, and a second live machine
// with one host name. A host that learns of a log that supersedes its own log disconnects at once, sets its log aside,
// and joins the newer log as a new member. It passes the news on with each of its messages.
//
// # Storage
//
// The log is read into memory when it is opened. Writes go to disk first and then to memory. The first failed write
// disconnects the Raft instance before Raft sees the error, because Raft panics if it cannot write its term.
//
// # Transport
//
// Hosts communicate over mutual TLS 1.3 with the site's certificates. A peer's certificate must name a known host.
// When this host dials a peer, the certificate must name that peer.
//
// Only large entries and snapshots travel over the TLS connections. Everything else is a datagram under a key that two
// hosts derive from one such connection (package datagram). Call offers the same transport to the daemon, for leases.
package raftlog
