package qemu

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"bumpless/appliance/config"
	"bumpless/appliance/host/rbd"
	"bumpless/appliance/vm"
)

func TestDiskIsLockedAndReportsErrors(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a,b.img") // QEMU must not read the comma as an option separator
	write(t, path, "")
	words, err := arguments(vm.Spec{
		Guest: config.Guest{Name: "g", Machine: "q35", Kernel: "/k"},
		Disks: []vm.Disk{{Path: path, Format: "raw"}},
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
	const script = "#!/bin/sh\necho QEMU emulator version 10.0.0\necho q35 Standard PC\n"
	if err := os.WriteFile(r.Binary, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	list, hasDisks := r.Missing(vm.Spec{Guest: config.Guest{Machine: "q35"}, Disks: []vm.Disk{{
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

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
