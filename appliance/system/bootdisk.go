package system

import (
	"path/filepath"
	"slices"

	"bumpless/image/disk"
)

// ownPartitions returns the partitions with the given names on the boot disk. Other disks, such as an installation
// stick or a guest's disk, can use the same names. If the system did not boot from a disk, it returns the matches on
// all disks.
func ownPartitions(sysfs string, names ...string) []disk.Partition {
	all := disk.Find(sysfs, names...)
	roots := disk.Find(sysfs, disk.RootA, disk.RootB)
	i := slices.IndexFunc(roots, func(p disk.Partition) bool { return mapped(sysfs, p) })
	if i < 0 {
		return all
	}
	return slices.DeleteFunc(all, func(p disk.Partition) bool { return p.Disk != roots[i].Disk })
}

// mapped reports whether the device mapper uses the partition. That is true for the running root file system.
func mapped(sysfs string, p disk.Partition) bool {
	used, _ := filepath.Glob(filepath.Join(sysfs, "dm-*", "slaves", p.Name)) // Glob fails only on a bad pattern
	return len(used) > 0
}
