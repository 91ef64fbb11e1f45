// Package replication keeps a replica of each guest's local disks on another server, so that the guest can fail over
// to that server.
//
//	guest -> QEMU -> its disk
//	           `-> mirror =unix socket= Keeper =TLS= Partner =unix socket= qemu-nbd -> the replica
//
// QEMU's mirror job copies the disk while the guest runs. After that, a write completes only when both disks have
// it, and qemu-nbd acknowledges only what has reached the medium. Only then is the replica marked in sync in the
// cluster state. Another host may start the guest only from a replica that is in sync.
//
// A mirror job must never fail, because QEMU 10.0.2 crashes if one fails while the guest writes. QEMU therefore
// connects to this daemon and not to the other host. If the other host is lost, the guest's writes wait for a limited
// time. The replica is then marked out of sync. Once that is committed, the waiting writes complete, the mirror job
// ends, and a new replica is started. A host that cannot commit either acknowledges no writes, because it is about to
// lose its guests.
//
// A new replica is built next to the old one and replaces it only when complete. There is thus always a consistent,
// possibly outdated, replica that an operator can choose to use.
package replication
