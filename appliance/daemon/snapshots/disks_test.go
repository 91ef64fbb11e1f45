package snapshots

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/host/rbd"
	"bumpless/appliance/vm"
)

func TestUnsupportedDiskIsRefusedWithAdvice(t *testing.T) {
	shared := vm.Disk{Path: "/a", Format: "qcow2"}
	for _, c := range []struct {
		disk vm.Disk
		want string // empty if the disk supports snapshots
	}{
		{vm.Disk{Path: "/b", Format: "qcow2"}, ""},
		{vm.Disk{Path: "/b", Format: "raw", CD: true, ReadOnly: true}, ""},
		{vm.Disk{Path: "/b", Format: "raw"}, "qemu-img convert"},
		{
			vm.Disk{Path: "rbd:vms/b", Format: "raw", Ceph: &rbd.Image{Pool: "vms", Name: "b"}},
			"`rbd snap create vms/b@NAME`",
		},
		{vm.Disk{Path: "/b", Format: "qcow2", Local: true}, ""},
		{vm.Disk{Path: "/b", Format: "raw", Local: true}, ""},
		{vm.Disk{Path: "/dev/sdb", Format: "raw", Local: true}, "the storage's own tools"},
	} {
		list, err := snapshotDisks(vm.Spec{Name: "scada", Disks: []vm.Disk{shared, c.disk}}, "")
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("snapshotDisks(%+v) = %v, %v; want %q", c.disk, list, err, c.want)
		}
	}
	if _, err := snapshotDisks(vm.Spec{Name: "prot1"}, ""); err == nil {
		t.Error("a guest without disks can have a snapshot; want it refused")
	}
	if _, err := snapshotDisks(vm.Spec{Name: "prot2", Disks: []vm.Disk{{Path: "/dev/sdb", Format: "raw"}}},
		"xen"); err == nil || !strings.Contains(err.Error(), "the storage's own tools") {
		t.Errorf("snapshotDisks() of a guest under Xen = %v; want a refusal that names its storage", err)
	}
}

// A snapshot of a stopped guest is created on all of its disks or on none.
func TestOfflineSnapshotCoversAllDisksOrNone(t *testing.T) {
	dir, ctx, tool := t.TempDir(), t.Context(), closedImages("qemu-img")
	var disks []disk
	for _, name := range []string{"a,b.qcow2", "c.qcow2"} {
		d := disk{Disk: vm.Disk{Path: filepath.Join(dir, name)}}
		if out, err := exec.Command("qemu-img", "create", "-q", "-f", "qcow2", d.Path,
			"1M").CombinedOutput(); err != nil {
			t.Fatalf("qemu-img: %v: %s", err, out)
		}
		disks = append(disks, d)
	}
	found := func() []api.Snapshot {
		t.Helper()
		tables, err := tool.list(ctx, disks)
		if err != nil {
			t.Fatal(err)
		}
		return merge(disks, tables)
	}
	if _, err := tool.take(ctx, append(disks, disk{Disk: vm.Disk{Path: "/none"}}), "bad"); err == nil || len(found()) != 0 {
		t.Errorf("a disk is missing: take() = %v, and the others have %v; want an error and none", err, found())
	}
	if _, err := tool.take(ctx, disks, "good"); err != nil {
		t.Fatal(err)
	}
	if err := tool.remove(ctx, disks[:1], "good"); err != nil {
		t.Fatal(err)
	}
	if all := found(); len(all) != 1 || len(all[0].Missing) != 1 ||
		checkRequest(api.PeerSnapshotRequest{Change: restore, SnapshotRequest: api.SnapshotRequest{Name: "good"}},
			all) == nil {
		t.Errorf("snapshot missing on one disk: %+v; want it listed but not restorable", all)
	}
	if err := tool.restore(ctx, disks[1:], "good"); err != nil {
		t.Error(err)
	}
}
