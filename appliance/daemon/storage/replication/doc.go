// Package replication keeps a replica of each guest's local disks on another server, so that the guest can fail over
// or move to that server.
//
//	guest -> QEMU -> its disk
//	           `-> mirror job =NBD= proxy (Keeper) =link, TLS= session (Receiver) =NBD= qemu-nbd -> the replica
//
// # The guest's host
//
// Each disk of an instance has one mirror job, which sends every write to the proxy before the write completes. While
// the replica is in sync, the proxy answers only when the replica has the write on its medium. An error, or no answer
// within writeLimit, loses the replica. The write then waits until replicated.State.MayWriteAlone allows it to bypass
// the replica, which normally means that the cluster state shows the replica as out of sync.
//
// From then on the proxy refuses each write. QEMU completes it for the guest and records its blocks in a dirty bitmap,
// which survives the daemon. To resynchronise, the proxy forwards again and the job sends the recorded blocks.
//
// The bitmap is enough only if both hosts have the same lineage. They keep it through a lost link, a restart of either
// daemon, an orderly stop of the guest and a move. After a crash of the guest or a power cut, the images are compared
// by digests, and the blocks that differ are sent. The first copy is a comparison with an empty image.
//
// A guest that does not fail over to its replica by itself waits only for briefLimit. While there is no daemon, StandIn
// answers the jobs. For such a guest it also does while the daemon hangs (loan.go).
//
// # The replica's host
//
// The replica is written in place, and its space is reserved. While a consistent replica is resynchronised, its old
// blocks go to an undoLog, so that an operator can still choose to use it. Each guest has its own lock, and a file
// system that hangs blocks only the guests that have an image on it.
package replication
