package importer

import (
	"cmp"
	"errors"
	"fmt"
	"net"

	"bumpless/appliance/config"
	"bumpless/appliance/host/rbd"
)

// Defaults of libvirt and Ceph.
const (
	monitorPort = "6789"
	cephConf    = "/etc/ceph/ceph.conf"
)

// cephDisk completes disk from the Ceph source of d. The Ceph user's key cannot be imported, because libvirt stores
// it as a secret outside the domain XML.
func (i *importer) cephDisk(element string, d *node, disk *config.Disk) error {
	s := d.find("source")
	disk.Path, disk.Kind = rbd.Prefix+s.get("@name"), config.DiskShared
	for _, h := range s.list("host") {
		h.is("@transport", "tcp")
		disk.CephMonitors = append(disk.CephMonitors,
			net.JoinHostPort(h.get("@name"), cmp.Or(h.get("@port"), monitorPort)))
	}
	disk.CephUser = cmp.Or(s.get("auth/@username"), d.get("auth/@username"))
	image, err := rbd.Parse(disk.Path, disk.CephUser, disk.CephMonitors)
	switch device := d.peek("@device"); {
	case err != nil:
		return err
	case device != "" && device != "disk" || d.find("readonly") != nil:
		return fmt.Errorf("only writable disks can be stored in Ceph: run `rbd export %s FILE` and use that file",
			image)
	case s.find("snapshot") != nil:
		return fmt.Errorf("a snapshot is read-only: create an image from it with `rbd clone %s@%s POOL/NAME`", image,
			s.peek("snapshot/@name"))
	case s.find("config") != nil && !s.is("config/@file", cephConf):
		return fmt.Errorf("the settings of Ceph are read from %s: copy %s there on each server, and remove <config>",
			cephConf, s.peek("config/@file"))
	case s.find("encryption") != nil || d.find("encryption") != nil:
		return errors.New(
			"encrypted images are not supported: encrypt the disk inside the guest, or encrypt Ceph's own disks")
	}
	if disk.CephUser != "" {
		i.note(element,
			"libvirt's secret is not imported: put the key into %s on each server (`ceph auth get client.%s -o FILE`)",
			image.Keyring(), disk.CephUser)
	}
	return nil
}
