// Package snapshots takes, restores and removes snapshots of guests' disks.
//
// It uses qcow2 internal snapshots. They are stored inside the image, so every server with access to the image has
// them, also after a move or a failover. Other formats are refused. So are local disks, because a move transfers only
// their current content.
//
//	running guest   its QEMU snapshots all disks at the same instant
//	stopped guest   qemu-img takes the snapshot; the image lock prevents the guest from starting meanwhile
//
// For a running guest, the guest agent freezes the file systems during the snapshot. They are thawed when the
// snapshot is done or a timeout expires. If the daemon exits or the guest moves in between, the next daemon that
// finds the guest thaws them (Service.Run). That daemon also corrects the clock of a guest that arrived by a move,
// which is behind by the length of the blackout.
package snapshots
