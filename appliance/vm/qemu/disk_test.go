package qemu

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"bumpless/appliance/host/rbd"
	"bumpless/appliance/vm"
)

func TestDiskIsLockedAndReportsErrors(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a,b.img") // QEMU must not read the comma as an option separator
	write(t, path, "")
	words, err := arguments(vm.Spec{
		Name:    "g",
		Machine: "q35",
		Kernel:  "/k",
		Disks:   []vm.Disk{{Path: path, Format: "raw"}},
	}, "/run/g", false)
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"-blockdev",
		`{"cache":{"direct":true,"no-flush":false},"discard":"unmap","driver":"file","filename":"` + path +
			`","locking":"on","node-name":"d0-data","read-only":false}`,
		"-blockdev",
		`{"cache":{"direct":true,"no-flush":false},"discard":"unmap","driver":"raw","file":"d0-data",` +
			`"node-name":"d0","read-only":false}`,
		"-device", "virtio-blk-pci,id=disk0,drive=d0,werror=report,rerror=report"}
	if i := slices.Index(words, want[0]); i < 0 || !slices.Equal(words[i:min(i+len(want), len(words))], want) {
		t.Errorf("arguments() = %q; want them to contain %q", words, want)
	}
}

func TestCephDiskUsesRBDDriver(t *testing.T) {
	words, err := diskArguments(0, vm.Disk{
		Path:   "rbd:vms/scada",
		Format: "raw",
		Ceph:   &rbd.Image{Pool: "vms", Name: "scada"},
	})
	const want = `{"cache":{"direct":true,"no-flush":false},"discard":"unmap","driver":"rbd","image":"scada",` +
		`"node-name":"d0-data","pool":"vms","read-only":false}`
	if err != nil || words[1] != want {
		t.Errorf("diskArguments() = %q, %v; want %s", words, err, want)
	}
}

func TestMissingListsUnusableCephDisk(t *testing.T) {
	r := &Runner{Binary: filepath.Join(t.TempDir(), "qemu-system-x86_64")} // this directory has no qemu-img
	list, hasDisks := r.Missing(vm.Spec{Disks: []vm.Disk{{
		Path:   "rbd:vms/scada",
		Format: "raw",
		Ceph:   &rbd.Image{Pool: "vms", Name: "scada"},
	}}})
	if len(list) != 1 || !strings.HasPrefix(list[0], "disk rbd:vms/scada: qemu-img is missing") || !hasDisks {
		t.Errorf("Missing() = %q, %v; want the Ceph disk listed, and hasDisks true", list, hasDisks)
	}
}

func TestAReadOnlyDiskIsReadOnlyInBothNodes(t *testing.T) {
	path := filepath.Join(t.TempDir(), "d.img")
	write(t, path, "")
	words, err := diskArguments(0, vm.Disk{Path: path, Format: "raw", ReadOnly: true})
	if err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(strings.Join(words, " "), `"read-only":true`); n != 2 {
		t.Errorf("%s: read-only in %d nodes; want in format and file", words, n)
	}
}

func TestMissingDiskErrorHasPath(t *testing.T) {
	if _, err := arguments(vm.Spec{Disks: []vm.Disk{{Path: "/nowhere/d.img", Format: "raw"}}}, "/run/g",
		false); err == nil || !strings.Contains(err.Error(), "/nowhere/d.img") {
		t.Errorf("arguments() = %v; want the path named", err)
	}
}

func TestLocalImageIsRecreatedSparse(t *testing.T) {
	dir := t.TempDir()
	for _, format := range []string{"raw", "qcow2"} {
		d := vm.Disk{Path: filepath.Join(dir, format), Format: format, Local: true, SizeMiB: 64}
		write(t, d.Path, "stale data left by an earlier instance")
		write(t, d.Path+".new", "partial image left by a power cut")
		shared := vm.Disk{Path: filepath.Join(dir, "shared"), Format: "raw"}
		write(t, shared.Path, "precious")
		r := &Runner{Binary: "qemu-system-x86_64"}
		if err := r.makeImages(vm.Spec{Disks: []vm.Disk{shared, d}}); err != nil {
			t.Fatal(err)
		}
		b, err := os.ReadFile(d.Path)
		if err != nil || strings.Contains(string(b), "left") {
			t.Errorf("%s: the image still has its old content (%v)", format, err)
		}
		if format == "raw" && len(b) != 64<<20 {
			t.Errorf("%s: %d bytes; want 64 MiB", format, len(b))
		}
		if format == "qcow2" && !strings.HasPrefix(string(b), "QFI\xfb") {
			t.Errorf("%s: begins with %.4q; want a qcow2 header", format, b)
		}
		if free := allocated(t, d.Path); free > 1<<20 {
			t.Errorf("%s: %d bytes are allocated; want a sparse image", format, free)
		}
		if b, _ := os.ReadFile(shared.Path); string(b) != "precious" {
			t.Errorf("the shared image holds %.20q; want it untouched", b)
		}
	}
}

func TestOversizedImageKeepsOldFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "d.img")
	write(t, path, "old")
	r := &Runner{}
	err := r.makeImages(vm.Spec{Disks: []vm.Disk{{Path: path, Format: "raw", Local: true, SizeMiB: 16 << 20}}})
	if err == nil || !strings.Contains(err.Error(), "are free in") || !strings.Contains(err.Error(), path) {
		t.Errorf("makeImages() = %v; want the free space and the path named", err)
	}
	if b, _ := os.ReadFile(path); string(b) != "old" {
		t.Errorf("the image holds %q; want it untouched", b)
	}
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// allocated returns the disk space that a file occupies, in bytes.
func allocated(t *testing.T, path string) int64 {
	t.Helper()
	var s unix.Stat_t
	if err := unix.Stat(path, &s); err != nil {
		t.Fatal(err)
	}
	return s.Blocks * 512
}
