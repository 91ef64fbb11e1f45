package config

import (
	"fmt"
	"path/filepath"
	"slices"

	"bumpless/appliance/host/rbd"
)

// Disk is a virtual disk or CD drive of a guest.
type Disk struct {
	// Path is the absolute path of the image file or block device. It must be the same on every server, and only
	// one guest may use it. The file system must support locks and direct I/O. A disk that the guest writes to, or
	// that is created from an image, must be below disk_dirs. For an image in a Ceph cluster, which QEMU accesses
	// directly, write rbd:POOL/IMAGE or rbd:POOL/NAMESPACE/IMAGE; such a disk must be shared and raw. Required.
	Path string `yaml:"path"`
	// Kind is shared, local, read-only or cd. Required.
	//
	// With shared, every server accesses the same image (NFS 4, a SAN), and a move hands over QEMU's lock on it.
	// Under Xen, every disk must be a shared block device.
	//
	// With local, each server has its own image, and a move first copies what the destination lacks. Unless
	// replicate is set, the guest cannot fail over, because its data exists only on the failed server.
	//
	// The servers test the kind of a shared or local disk with a probe, and must be able to write to its directory.
	//
	// With read-only, the guest cannot write to the disk. With cd, the file is a disc in a CD drive. Both kinds must
	// have the same content on every server, and any number of guests may use them.
	Kind string `yaml:"kind"`
	// Format is the image format, raw or qcow2. Default raw.
	Format string `yaml:"format"`
	// SizeMiB is the size of a local disk in MiB, 1 to 16777216. It must match the guest's initial image. A replica
	// has the same size. Required for a local disk, and not allowed for other kinds.
	SizeMiB int `yaml:"size_mib"`
	// Replicate keeps a synchronous replica of a local disk on another server, so that the guest can fail over
	// without losing data. Each write waits until both servers have it. The value applies to all local disks of the
	// guest. With true, a missing replica raises an alarm. Default: a replica is kept if another server has room.
	Replicate *bool `yaml:"replicate"`
	// Image names an uploaded image (see `bumpless disk list`) from which the disk is created when the guest is
	// added. A read-only disk or cd is created on every server. Not allowed for Ceph or under Xen. Default none: the
	// file at path must already exist.
	Image string `yaml:"image"`
	// Bus is virtio, sata or scsi. Use sata or scsi for an operating system without virtio drivers. Default virtio,
	// or sata for a cd and with os: windows.
	Bus string `yaml:"bus"`
	// Serial is the serial number that the guest sees: at most 20 letters, digits, spaces and _.+-, or 36 with bus
	// scsi. Default: QEMU's.
	Serial string `yaml:"serial"`
	// WWN is the World Wide Name of a sata or scsi disk, as 16 hexadecimal digits in lower case. Default none.
	WWN string `yaml:"wwn"`
	// PCIAddress is the address of a virtio disk in the guest, as in ports[].pci_address. The guest names its disks
	// by ascending address. Default: the next free slot of bus 00.
	PCIAddress string `yaml:"pci_address"`
	// CephUser is the Ceph user for an rbd: disk, without the prefix "client.". Each server needs the key in
	// /etc/ceph/ceph.client.USER.keyring. Default admin.
	CephUser string `yaml:"ceph_user"`
	// CephMonitors lists the Ceph monitors for an rbd: disk as HOST:PORT, at most 16. Default: the monitors in
	// /etc/ceph/ceph.conf.
	CephMonitors []string `yaml:"ceph_monitors"`
}

// Values of Disk.Kind, Disk.Format and Disk.Bus.
const (
	DiskShared   = "shared"
	DiskLocal    = "local"
	DiskReadOnly = "read-only"
	DiskCD       = "cd"
	FormatRaw    = "raw"
	FormatQcow2  = "qcow2"
	BusVirtio    = "virtio"
	BusSATA      = "sata"
	BusSCSI      = "scsi"
)

// ReadOnly reports whether the guest cannot write to the disk.
func (d Disk) ReadOnly() bool { return d.Kind == DiskReadOnly || d.Kind == DiskCD }

// HasImages reports whether any disk of the guest is created from an image.
func (g Guest) HasImages() bool {
	return slices.ContainsFunc(g.Disks, func(d Disk) bool { return d.Image != "" })
}

// DiskDir returns the directory in which the servers keep uploaded disks.
func (s Site) DiskDir() string { return filepath.Join(s.StateDir, "disks") }

const maxDisks, maxMonitors = 8, 16

func (c *checker) disks(at string, g Guest, seen map[string]string) {
	c.must(len(g.Disks) <= maxDisks, at, "%d disks, at most %d", len(g.Disks), maxDisks)
	for i, d := range g.Disks {
		disk := fmt.Sprintf("%s[%d]", at, i)
		c.disk(disk, d, seen)
		if d.Kind != DiskLocal || g.Hypervisor != XenHypervisor { // xenDisk already rejects local disks under Xen
			c.diskSize(disk, d)
		}
	}
}

// replicas checks that the local disks of a guest agree on replication, because a failover needs all of them.
func (c *checker) replicas(at string, g Guest) {
	c.must(!g.setsReplicate(true) || !g.setsReplicate(false), at+".disks",
		"replicate is true for one local disk and false for another: a failover needs all of them")
}

func (g Guest) setsReplicate(value bool) bool {
	return slices.ContainsFunc(g.Disks, func(d Disk) bool { return d.Kind == DiskLocal && d.setsReplicate(value) })
}

func (d Disk) setsReplicate(value bool) bool { return d.Replicate != nil && *d.Replicate == value }

// Replication reports whether the guest has local disks that should have a replica, and whether that is only the
// default.
func (g Guest) Replication() (wanted, byDefault bool) {
	wanted = slices.ContainsFunc(g.Disks, func(d Disk) bool { return d.Kind == DiskLocal }) && !g.setsReplicate(false)
	return wanted, wanted && !g.setsReplicate(true)
}

func (c *checker) disk(at string, d Disk, seen map[string]string) {
	if rbd.Is(d.Path) {
		c.onCeph(at, d)
	} else {
		c.path(at+".path", d.Path, maxPath)
		const elsewhere = "%.200q, but the disk is not a Ceph image, such as rbd:POOL/IMAGE: leave it out"
		c.must(d.CephUser == "", at+".ceph_user", elsewhere, d.CephUser)
		c.must(len(d.CephMonitors) == 0, at+".ceph_monitors", elsewhere, d.CephMonitors)
	}
	if d.Path != "" && !d.ReadOnly() {
		c.unique(at+".path", "disk", filepath.Clean(d.Path), seen)
	}
	c.oneOf(at+".kind", d.Kind, DiskShared, DiskLocal, DiskReadOnly, DiskCD)
	c.oneOf(at+".format", d.Format, FormatRaw, FormatQcow2)
	c.oneOf(at+".bus", d.Bus, BusVirtio, BusSATA, BusSCSI)
	c.must(!d.setsReplicate(true) || d.Kind == DiskLocal, at+".replicate",
		"a %s disk needs no replica: only local disks can be replicated", d.Kind)
	c.must(d.Image == "" || name.MatchString(d.Image), at+".image", "%.60q: %s", d.Image, nameRule)
	c.must(d.Kind != DiskCD || d.Bus != BusVirtio, at+".bus", "virtio does not support cd drives: want sata or scsi")
	c.must(d.Kind != DiskReadOnly || d.Bus != BusSATA, at+".bus", "a sata disk cannot be read-only: want virtio or scsi")
}

func (c *checker) diskSize(at string, d Disk) {
	switch d.Kind {
	case DiskLocal:
		c.between(at+".size_mib", d.SizeMiB, 1, 16<<20)
	case DiskShared, DiskReadOnly, DiskCD:
		c.must(d.SizeMiB == 0, at+".size_mib",
			"%d, but a %s disk has the size of its image: leave it out", d.SizeMiB, d.Kind)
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
	c.must(d.Kind == DiskShared || d.Kind == "", at+".kind",
		"%.60q, but all servers share a Ceph image: want shared", d.Kind)
	c.must(d.Format == FormatRaw, at+".format",
		"%.60q, but a Ceph image holds raw data: want raw (convert it with `qemu-img convert -O raw`)", d.Format)
	c.must(d.Image == "", at+".image",
		"%.60q: create a Ceph image with Ceph's tools or `qemu-img convert`, and leave this field out", d.Image)
}
