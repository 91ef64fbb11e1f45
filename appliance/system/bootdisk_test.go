package system

import (
	"os"
	"path/filepath"
	"testing"

	"bumpless/image/disk"
)

// sysfsWith builds a fake sysfs in which each disk has the appliance's partitions. The system runs on the second
// partition of the disk named running, or on no disk if running is empty.
func sysfsWith(t *testing.T, running string, disks ...string) string {
	t.Helper()
	dir := t.TempDir()
	class := filepath.Join(dir, "class")
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	must(os.MkdirAll(filepath.Join(class, "dm-0", "slaves"), 0o755))
	for _, d := range disks {
		for i, name := range []string{disk.ESP, disk.RootA, disk.RootB, disk.Data} {
			part := d + string(rune('1'+i))
			at := filepath.Join(dir, "devices", d, part)
			must(os.MkdirAll(at, 0o755))
			must(os.WriteFile(filepath.Join(at, "uevent"), []byte("DEVTYPE=partition\nPARTNAME="+name+"\n"), 0o644))
			must(os.Symlink(at, filepath.Join(class, part)))
		}
	}
	if running != "" {
		must(os.Symlink(filepath.Join(dir, "devices", running, running+"2"),
			filepath.Join(class, "dm-0", "slaves", running+"2")))
	}
	return class
}

// An installation stick uses the same partition names, and so can a guest on its own disk. Files on those partitions
// must not become this host's configuration.
func TestAnotherDiskWithTheSameNamesIsLeftAlone(t *testing.T) {
	sysfs := sysfsWith(t, "sdb", "sda", "sdb", "sdc")
	for _, name := range []string{disk.ESP, disk.Data} {
		if list := ownPartitions(sysfs, name); len(list) != 1 || list[0].Disk != "sdb" {
			t.Errorf("ownPartitions(%s) = %v; want only the partition on sdb", name, list)
		}
	}
	if p, err := freeSlot(sysfs); err != nil || p.Name != "sdb3" {
		t.Errorf("freeSlot() = %v, %v; want sdb3", p, err)
	}
	if list := ownPartitions(sysfsWith(t, "", "sda"), disk.Data); len(list) != 1 {
		t.Errorf("ownPartitions() = %v without a boot disk; want the partition on any disk", list)
	}
}
