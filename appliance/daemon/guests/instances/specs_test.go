package instances

import (
	"reflect"
	"slices"
	"testing"

	"bumpless/appliance/config"
	"bumpless/appliance/host/rbd"
	"bumpless/appliance/vm"
)

func TestSpecOfConvertsDisks(t *testing.T) {
	g := config.Guest{Name: "g", Disks: []config.Disk{{Path: "/srv/a", Kind: config.DiskShared, Format: "qcow2"},
		{Path: "/var/b", Kind: config.DiskLocal, Format: "raw", SizeMiB: 64},
		{
			Path:         "rbd:vms/c",
			Kind:         config.DiskShared,
			Format:       "raw",
			CephUser:     "libvirt",
			CephMonitors: []string{"10.1.0.9:6789"},
		}}}
	want := []vm.Disk{{Path: "/srv/a", Format: "qcow2"}, {Path: "/var/b", Format: "raw", Local: true, SizeMiB: 64},
		{
			Path:   "rbd:vms/c",
			Format: "raw",
			Ceph:   &rbd.Image{Pool: "vms", Name: "c", User: "libvirt", Monitors: []string{"10.1.0.9:6789"}},
		}}
	if got := vm.SpecOf(config.Site{}, config.Host{}, g).Disks; !reflect.DeepEqual(got, want) {
		t.Errorf("disks = %+v; want %+v", got, want)
	}
	if !HasLocalDisk(g) || HasLocalDisk(config.Guest{Disks: g.Disks[:1]}) {
		t.Error("HasLocalDisk() must be true exactly for a guest with a local disk")
	}
}

func TestPendingSharedDiskIsCheckedByFolder(t *testing.T) {
	g := config.Guest{
		Disks: []config.Disk{
			{Path: "/srv/a", Kind: config.DiskShared},
			{Path: "/srv/b", Kind: config.DiskShared, Image: "debian"},
			{Path: "/var/c", Kind: config.DiskLocal, Image: "debian"},
		},
	}
	var paths []string
	for _, d := range withPendingDiskFolders(g).Disks {
		paths = append(paths, d.Path)
	}
	if want := []string{"/srv/a", "/srv", "/var/c"}; !slices.Equal(paths, want) || g.Disks[1].Path != "/srv/b" {
		t.Errorf("withPendingDiskFolders() = %q, want %q, and the guest %+v unchanged", paths, want, g)
	}
}

func TestCheckSpecRejectsOtherHypervisor(t *testing.T) {
	h := Host{
		Deps: Deps{
			Self:   "a",
			Config: config.NewLive(config.Site{Hosts: []config.Host{{Name: "a", Hypervisor: config.QEMUHypervisor}}}),
		},
	}
	missing, hasDisks := h.CheckSpec(h.Config.Current().Site, config.Guest{Name: "g", Hypervisor: config.XenHypervisor})
	if hasDisks || len(missing) != 1 || missing[0] != "the host runs QEMU, but the guest needs Xen" {
		t.Errorf("CheckSpec() of a guest for Xen on a host with QEMU = %q, %v; want that it runs QEMU", missing,
			hasDisks)
	}
}
