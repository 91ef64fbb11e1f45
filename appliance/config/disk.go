package config

import (
	"fmt"
	"path/filepath"

	"bumpless/appliance/host/rbd"
)

// Disk of a guest.
type Disk struct {
	// Path of the image, or of a block device: the same on every server, and
	// of one guest only. The file system must have locks and direct I/O. Or an
	// image of a Ceph cluster, which QEMU reaches itself: rbd:POOL/IMAGE or
	// rbd:POOL/NAMESPACE/IMAGE, always shared and raw. Required.
	Path string `yaml:"path"`
	// Kind: shared, every server reaches the same image (NFS 4, a SAN); QEMU's
	// lock on it goes along with the guest. local, each server has an image of
	// its own; the content is sent along with a move, within move.timeout_s, and
	// after the sudden loss of a server the guest cannot be started elsewhere:
	// what it wrote is there only. cd, a disc in a drive: the same file on every
	// server, which any number of guests may read. Under Xen a disk is a block
	// device that all servers reach. Required.
	Kind string `yaml:"kind"`
	// Format: raw (default) or qcow2.
	Format string `yaml:"format"`
	// SizeMiB of a local disk, 1 to 16777216: it is made, with this size, at a
	// move's destination, and replaces what an earlier stay left there. It must
	// be the size of the image that the guest begins with. Required for a local
	// disk, and none of a shared one, which nobody makes.
	SizeMiB int `yaml:"size_mib"`
	// Replicate a local disk to another server, which then takes the guest over with all that
	// was written. Each write waits until both have it. All local disks of a guest are
	// replicated, or none; the guest must stop when it is isolated (when_isolated). Default false.
	Replicate bool `yaml:"replicate"`
	// Image that the disk is made of when the guest is added, by its name (`bumpless image list`).
	// Default none: the file is there.
	Image string `yaml:"image"`
	// Bus: virtio; sata or scsi for a system without virtio drivers. Default virtio;
	// sata for a cd, and with os: windows.
	Bus string `yaml:"bus"`
	// CephUser of an rbd: image, without "client."; each server has the key in
	// /etc/ceph/ceph.client.USER.keyring. Default admin.
	CephUser string `yaml:"ceph_user"`
	// CephMonitors of an rbd: image, as HOST:PORT. Default: those of /etc/ceph/ceph.conf.
	CephMonitors []string `yaml:"ceph_monitors"`
}

// Kinds and formats of disks.
const (
	DiskShared  = "shared"
	DiskLocal   = "local"
	DiskCD      = "cd"
	FormatRaw   = "raw"
	FormatQcow2 = "qcow2"
	BusVirtio   = "virtio"
	BusSATA     = "sata"
	BusSCSI     = "scsi"
)

const maxDisks, maxMonitors = 8, 16

func (c *checker) disks(at string, g Guest, seen map[string]string) {
	c.must(len(g.Disks) <= maxDisks, at, "%d disks, at most %d", len(g.Disks), maxDisks)
	for i, d := range g.Disks {
		disk := fmt.Sprintf("%s[%d]", at, i)
		c.disk(disk, d, seen)
		if d.Kind != DiskLocal || g.Hypervisor != XenHypervisor { // which has no such disk at all
			c.diskSize(disk, d)
		}
	}
}

// replicas: what the guest writes in isolation could reach no other server.
func (c *checker) replicas(at string, g Guest) {
	local, replicated := 0, 0
	for _, d := range g.Disks {
		if d.Kind == DiskLocal {
			local++
		}
		if d.Replicate && d.Kind == DiskLocal {
			replicated++
		}
	}
	if replicated == 0 {
		return
	}
	c.must(replicated == local, at+".disks", "%d of %d local disks are replicated: another server needs all of them", replicated, local)
	c.must(g.WhenIsolated != IsolatedRun, at+".when_isolated", "run, but the disks are replicated, and what the guest wrote in isolation would be on its own host only: want stop")
}

func (c *checker) disk(at string, d Disk, seen map[string]string) {
	if rbd.Is(d.Path) {
		c.onCeph(at, d)
	} else {
		c.path(at+".path", d.Path, maxPath)
		const elsewhere = "%.200q, but the disk is no image of Ceph, such as rbd:POOL/IMAGE: leave it out"
		c.must(d.CephUser == "", at+".ceph_user", elsewhere, d.CephUser)
		c.must(len(d.CephMonitors) == 0, at+".ceph_monitors", elsewhere, d.CephMonitors)
	}
	if d.Path != "" && d.Kind != DiskCD {
		c.unique(at+".path", "disk", filepath.Clean(d.Path), seen)
	}
	c.oneOf(at+".kind", d.Kind, DiskShared, DiskLocal, DiskCD)
	c.oneOf(at+".format", d.Format, FormatRaw, FormatQcow2)
	c.oneOf(at+".bus", d.Bus, BusVirtio, BusSATA, BusSCSI)
	c.must(!d.Replicate || d.Kind == DiskLocal, at+".replicate", "a %s disk needs no copy: it is for local ones", d.Kind)
	c.must(d.Image == "" || d.Kind != DiskCD, at+".image", "%.60q, but a cd is read as it is: leave it out", d.Image)
	c.must(d.Image == "" || name.MatchString(d.Image), at+".image", "%.60q: %s", d.Image, nameRule)
	c.must(d.Kind != DiskCD || d.Bus != BusVirtio, at+".bus", "virtio has no drives for a cd: want sata or scsi")
}

func (c *checker) diskSize(at string, d Disk) {
	switch d.Kind {
	case DiskLocal:
		c.between(at+".size_mib", d.SizeMiB, 1, 16<<20)
	case DiskShared, DiskCD:
		c.must(d.SizeMiB == 0, at+".size_mib", "%d, but a %s disk is made by nobody: leave it out", d.SizeMiB, d.Kind)
	}
}

func (c *checker) onCeph(at string, d Disk) {
	const some = rbd.Prefix + "pool/image"
	_, noImage := rbd.Parse(d.Path, "", nil)
	_, noUser := rbd.Parse(some, d.CephUser, nil)
	_, noMonitor := rbd.Parse(some, "", d.CephMonitors)
	c.must(noImage == nil, at+".path", "%v", noImage)
	c.must(noUser == nil, at+".ceph_user", "%v", noUser)
	c.must(noMonitor == nil, at+".ceph_monitors", "%v", noMonitor)
	c.must(len(d.CephMonitors) <= maxMonitors, at+".ceph_monitors", "%d, at most %d", len(d.CephMonitors), maxMonitors)
	c.must(d.Kind == DiskShared || d.Kind == "", at+".kind", "%.60q, but every server reaches an image of Ceph: want shared", d.Kind)
	c.must(d.Format == FormatRaw, at+".format", "%.60q, but an image of Ceph holds the disk itself: want raw (`qemu-img convert -O raw` into it)", d.Format)
	c.must(d.Image == "", at+".image", "%.60q: an image of Ceph is made with Ceph's tools, or by `qemu-img convert`: leave it out", d.Image)
}
