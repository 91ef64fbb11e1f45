package importer

import (
	"slices"

	"golang.org/x/sys/unix"
)

// sharedFileSystems lists the types of network and cluster file systems (statfs(2), f_type).
var sharedFileSystems = []int64{unix.NFS_SUPER_MAGIC, unix.CEPH_SUPER_MAGIC, unix.OCFS2_SUPER_MAGIC,
	unix.SMB2_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC, gfs2}

// gfs2 is GFS2_MAGIC of linux/magic.h.
const gfs2 = 0x01161970

// onSharedStorage reports whether path is on a network or cluster file system.
func onSharedStorage(path string) bool {
	var about unix.Statfs_t
	return unix.Statfs(path, &about) == nil && slices.Contains(sharedFileSystems, about.Type)
}
