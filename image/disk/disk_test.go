package disk

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/diskfs/go-diskfs/partition/gpt"
)

func newDisk(t *testing.T, size int64) *os.File {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "disk"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	if err := f.Truncate(ImageSize); err != nil {
		t.Fatal(err)
	}
	if err := Write(f, ImageSize); err != nil {
		t.Fatal(err)
	}
	if err := f.Truncate(size); err != nil {
		t.Fatal(err)
	}
	return f
}

func TestTheDataPartitionTakesTheDisk(t *testing.T) {
	const size = 4 << 30
	f := newDisk(t, size)
	if changed, err := Grow(f, size); err != nil || !changed {
		t.Fatalf("Grow() = %v, %v; want it changed", changed, err)
	}
	table, err := gpt.Read(f, sector, sector)
	if err != nil {
		t.Fatal(err)
	}
	if err := table.Verify(f, size); err != nil {
		t.Error(err)
	}
	want := Table().Partitions
	for i, p := range table.Partitions[:len(want)-1] {
		if p.Start != want[i].Start || p.End != want[i].End || p.Name != want[i].Name {
			t.Errorf("partition %s lies at %d to %d; want %d to %d", p.Name, p.Start, p.End, want[i].Start, want[i].End)
		}
	}
	data := table.Partitions[len(want)-1]
	if end := int64(data.End+1) * sector; end > size || end < size-1<<20 || data.Start != want[len(want)-1].Start {
		t.Errorf("the data partition lies at %d to byte %d; want all of the disk's %d bytes",
			data.Start, end, int64(size))
	}
	if changed, err := Grow(f, size); err != nil || changed {
		t.Errorf("Grow() again = %v, %v; want nothing changed", changed, err)
	}
}

func TestADiskThatIsNotOursIsLeftAlone(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "disk"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := f.Truncate(2 << 30); err != nil {
		t.Fatal(err)
	}
	if changed, err := Grow(f, 2<<30); err == nil || changed {
		t.Errorf("Grow() of an empty disk = %v, %v; want an error", changed, err)
	}
}

func TestPartitionsAreFoundByName(t *testing.T) {
	sysfs := t.TempDir()
	for path, text := range map[string]string{
		"devices/vda/uevent": "DEVNAME=vda\n", "devices/vda/vda1/uevent": "DEVNAME=vda1\nPARTNAME=esp\n",
		"devices/vda/vda2/uevent": "DEVNAME=vda2\nPARTNAME=root-a\n", "devices/vda/vda3/uevent": "PARTNAME=root-ab\n",
	} {
		path = filepath.Join(sysfs, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"vda", "vda/vda1", "vda/vda2", "vda/vda3"} {
		if err := os.MkdirAll(filepath.Join(sysfs, "class"), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(filepath.Join(sysfs, "devices", name),
			filepath.Join(sysfs, "class", filepath.Base(name))); err != nil {
			t.Fatal(err)
		}
	}
	if got, want := Find(filepath.Join(sysfs, "class"), RootA,
		RootB), []Partition{{"vda2", "vda"}}; !reflect.DeepEqual(got, want) {
		t.Errorf("Find() = %v; want %v", got, want)
	}
}
