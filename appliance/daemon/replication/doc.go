// Package replication keeps a second copy of guests' local disks on another server, which takes the
// guest over when its own server is lost.
//
//	guest -> QEMU -> its disk
//	           `-> mirror =unix socket= Keeper =TLS= Partner =unix socket= qemu-nbd -> the copy
//
// QEMU's own mirror copies the disk while the guest runs. Then each write is answered to the guest
// when both disks have it; qemu-nbd answers what has reached the medium. Only then does the log
// say that the copy is in sync, and only such a copy lets another host start the guest.
//
// A mirror must never fail: QEMU 10.0.2 crashes when one does while the guest writes. So QEMU is
// connected to this program, and not to the other host. When that is lost the guest's writes wait,
// for patience at most. Then the log is told that the copy is not in sync any more; once it has
// taken that, the waiting writes are answered, the mirror is ended, and a new copy begins. A host
// that does not reach the log either answers no write: it is about to lose its guests.
//
// A new copy is made beside the old one and takes its place when it is whole. So there is a copy
// of one moment at any time, which a person may decide to use.
package replication
