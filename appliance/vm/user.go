package vm

import (
	"hash/crc32"
)

// QEMU runs as a user of its own, a different one for each guest: a guest that breaks out of it
// reaches neither the host's files nor another guest. QEMU opens all that it needs as root, and
// becomes that user before the guest runs.
//
// Moves of local disks and their second copies give QEMU sockets to connect to, later. They are in
// the copy's folder, which QEMU has open from the start: its user reaches them from there only.
//
// A guest with a device that is unplugged for its moves keeps root's rights: QEMU opens the device
// anew when the guest runs, and VFIO's files are root's.

// The users have numbers only, out of a range that nobody hands out (systemd, docs/UIDS-GIDS.md).
const (
	FirstUser = 1879048192
	Users     = 1 << 24
)

// user and group number of the guest's QEMU; 0 where it stays root.
func (s Spec) User() int {
	for _, p := range s.Ports {
		if p.StandsIn != "" {
			return 0
		}
	}
	return FirstUser + int(crc32.ChecksumIEEE([]byte(s.Name))%Users)
}
