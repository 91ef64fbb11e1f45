// Package snapshots keeps the disks of guests as they are at one moment, and goes back to that.
//
// A snapshot is one of qcow2's own, inside of the image. So it is wherever the image is: after a
// move, after a takeover, on every server that reaches the image. Images without such snapshots,
// and those whose content alone goes along with a guest (local disks), are refused.
//
//	the guest runs      its QEMU takes one of all disks at the same moment
//	it does not run     qemu-img does; the image's lock keeps out a guest that is started meanwhile
//
// While a guest runs, its agent holds its file systems still for the moment. Whoever holds them
// must let them go: by the first answer, by a limit in time, and where this daemon has ended or the
// guest has moved away meanwhile, by whichever daemon finds the guest next (Service.Run). That one
// also sets the clock of a guest that came by a move, which is late by the time that it was stopped.
package snapshots
