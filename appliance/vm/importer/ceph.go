package importer

import (
	"cmp"
	"net"

	"libvirt.org/go/libvirtxml"

	"bumpless/appliance/config"
	"bumpless/appliance/host/rbd"
)

// Defaults of libvirt and Ceph.
const (
	monitorPort = "6789"
	cephConf    = "/etc/ceph/ceph.conf"
)

// onCeph reports whether the disk is an image in a Ceph cluster.
func onCeph(d libvirtxml.DomainDisk) bool {
	return d.Source != nil && d.Source.Network != nil && d.Source.Network.Protocol == "rbd"
}

// cephDisk converts a Ceph disk (libvirt.org/formatdomain.html, "Hard drives, floppy disks, CDROMs"). The Ceph
// user's key cannot be imported, because libvirt stores it as a secret outside the domain XML.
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
		i.reject(element,
			"device %q: only disks can be stored in Ceph: run `rbd export %s FILE` and use that file", d.Device, image)
	case s.Snapshot != nil:
		i.reject(element,
			"a snapshot is read-only: create an image from it with `rbd clone %s@%s POOL/NAME`", image, s.Snapshot.Name)
	case s.Config != nil && s.Config.File != cephConf:
		i.reject(element, "Ceph's settings are read from %s: copy %s there on each server, and remove <config>",
			cephConf, s.Config.File)
	case d.Source.Encryption != nil || d.Encryption != nil:
		i.reject(element,
			"encrypted images are not supported: encrypt the disk inside the guest, or encrypt Ceph's own disks")
	default:
		ok = true
	}
	if ok && auth != nil {
		i.note(element,
			"libvirt's secret is not imported: put the key into %s on each server (`ceph auth get client.%s -o FILE`)",
			image.Keyring(), auth.Username)
	}
	return disk, ok
}
