package system

import (
	"path/filepath"
	"slices"

	"bumpless/image/disk"
)

// ownPartitions with one of the names, on the disk that the running system is on. Other disks can
// have the same names: an installation stick, and what a guest writes to a disk of its own. Where
// the system runs on no disk they are those of all disks.
func ownPartitions(sysfs string, names ...string) []disk.Partition {
	all := disk.Find(sysfs, names...)
	roots := disk.Find(sysfs, disk.RootA, disk.RootB)
	i := slices.IndexFunc(roots, func(p disk.Partition) bool { return mapped(sysfs, p) })
	if i < 0 {
		return all
	}
	return slices.DeleteFunc(all, func(p disk.Partition) bool { return p.Disk != roots[i].Disk })
}

// mapped tells whether the device mapper uses the partition, as it does for the running system.
func mapped(sysfs string, p disk.Partition) bool {
	used, _ := filepath.Glob(filepath.Join(sysfs, "dm-*", "slaves", p.Name)) // fails for a malformed pattern only
	return len(used) > 0
}
