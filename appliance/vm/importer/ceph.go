package importer

import (
	"cmp"
	"net"

	"libvirt.org/go/libvirtxml"

	"bumpless/appliance/config"
	"bumpless/appliance/host/rbd"
)

// Standards of libvirt and Ceph.
const (
	monitorPort = "6789"
	cephConf    = "/etc/ceph/ceph.conf"
)

// onCeph tells whether a disk is an image of a Ceph cluster.
func onCeph(d libvirtxml.DomainDisk) bool {
	return d.Source != nil && d.Source.Network != nil && d.Source.Network.Protocol == "rbd"
}

// cephDisk takes one (libvirt.org/formatdomain.html, "Hard drives, floppy disks, CDROMs"). libvirt
// keeps the user's key as a secret of its own, which no file of a guest holds.
func (i *importer) cephDisk(element string, d libvirtxml.DomainDisk) (disk config.Disk, ok bool) {
	s := d.Source.Network
	disk = config.Disk{Path: rbd.Prefix + s.Name, Kind: config.DiskShared}
	for _, h := range s.Hosts {
		disk.CephMonitors = append(disk.CephMonitors, net.JoinHostPort(h.Name, cmp.Or(h.Port, monitorPort)))
	}
	auth := cmp.Or(s.Auth, d.Auth)
	if auth != nil {
		disk.CephUser = auth.Username
	}
	image, err := rbd.Parse(disk.Path, disk.CephUser, disk.CephMonitors)
	switch {
	case err != nil:
		i.reject(element, "%v", err)
	case d.Device != "" && d.Device != "disk":
		i.reject(element, "device %q: only disks can lie in Ceph: `rbd export %s FILE`, and give the file", d.Device, image)
	case s.Snapshot != nil:
		i.reject(element, "a snapshot cannot be written to: `rbd clone %s@%s POOL/NAME` makes an image of it", image, s.Snapshot.Name)
	case s.Config != nil && s.Config.File != cephConf:
		i.reject(element, "Ceph's settings are read from %s: copy %s there on each server, and take <config> out", cephConf, s.Config.File)
	case d.Source.Encryption != nil || d.Encryption != nil:
		i.reject(element, "encrypted images cannot be taken: encrypt the disk in the guest, or Ceph's own disks")
	default:
		ok = true
	}
	if ok && auth != nil {
		i.note(element, "libvirt's secret stays where it is: put the key into %s on each server (`ceph auth get client.%s -o FILE`)", image.Keyring(), auth.Username)
	}
	return disk, ok
}
