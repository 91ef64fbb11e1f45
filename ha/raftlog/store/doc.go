// Package store keeps a host's Raft log on disk, in raft.db and snapshots. It detects corruption and quarantines
// damaged files. If a write fails, it disconnects the replica before unwritten data can reach another host.
// hashicorp/raft alone would panic in these cases.
//
// Each raft.db contains its own member ID (see Member), so a host that lost its log becomes a new member.
package store
