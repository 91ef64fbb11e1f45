package system

import (
	"os"
	"path/filepath"
	"testing"

	"bumpless/image/disk"
)

// sysfsWith disks, each with an appliance's partitions, in the kernel's form. The system runs on
// the second partition of the disk running, "" for none.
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
		must(os.Symlink(filepath.Join(dir, "devices", running, running+"2"), filepath.Join(class, "dm-0", "slaves", running+"2")))
	}
	return class
}

// An installation stick has the same names, and a guest can give them to the partitions of its
// own disk: its files must not become this host's configuration.
func TestAnotherDiskWithTheSameNamesIsLeftAlone(t *testing.T) {
	sysfs := sysfsWith(t, "sdb", "sda", "sdb", "sdc")
	for _, name := range []string{disk.ESP, disk.Data} {
		if list := ownPartitions(sysfs, name); len(list) != 1 || list[0].Disk != "sdb" {
			t.Errorf("ownPartitions(%s) = %v; want that of sdb alone", name, list)
		}
	}
	if p, err := freeSlot(sysfs); err != nil || p.Name != "sdb3" {
		t.Errorf("freeSlot() = %v, %v; want sdb3", p, err)
	}
	if list := ownPartitions(sysfsWith(t, "", "sda"), disk.Data); len(list) != 1 {
		t.Errorf("ownPartitions() = %v where the system runs on no disk; want what there is", list)
	}
}
