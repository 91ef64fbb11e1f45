// Package snapshots takes, restores and removes snapshots of guests' disks.
//
// A guest whose writable disks are all shared has qcow2 internal snapshots. They are stored inside the image, so every
// server has them. Its QEMU takes them, or qemu-img if it is stopped.
//
// A guest with a local disk has a sparse file for each snapshot and disk, because a mirror copies only the current
// content of an image. Package diskview fixes the content of a running guest's disks while they are copied. The files
// never change, and the two servers with the guest's data send them to each other (carry.go). Snapshots that such an
// image already has inside are imported as files.
//
// For a running guest, the guest agent freezes the file systems during the snapshot. They are thawed when the
// snapshot is done or a timeout expires. If the daemon exits or the guest moves in between, the next daemon that
// finds the guest thaws them (Service.Run). That daemon also corrects the clock of a guest that arrived by a move,
// which is behind by the length of the blackout.
package snapshots
