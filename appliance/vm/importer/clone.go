package importer

import (
	"crypto/sha256"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"bumpless/appliance/config"
	"bumpless/appliance/host/rbd"
)

// Clone returns a guest definition that equals the given one but has a new name. Settings that must be unique to one
// guest are regenerated or omitted, and the result's notes list them. The caller must copy the disks that the result
// lists in Copies. The error names each disk that cannot be copied.
func Clone(was config.Guest, name string) (Imported, error) {
	i := &importer{Imported: Imported{Guest: was}}
	g := &i.Guest
	g.Name, g.Autostart = name, nil // the caller decides whether the clone starts
	i.dropUniqueSettings()
	g.MAC = newMAC(was.MAC, name)
	g.Ports = slices.Clone(was.Ports)
	for n := range g.Ports {
		g.Ports[n].MAC, g.Ports[n].StandbyFor = newMAC(was.Ports[n].MAC, name), ""
	}
	i.copyDisks(was)
	i.note("system",
		"the clone has the host name, SSH keys and static addresses of %s: change them before both run in one network",
		was.Name)
	i.note("mac", "the clone has new MAC addresses: update any network configuration that names the old addresses")
	if was.Hypervisor != config.XenHypervisor {
		g.UUID = newUUID(was.UUID, name)
		i.note("uuid", "the clone has a new UUID, but the SMBIOS strings and disk serial numbers of %s", was.Name)
	}
	if was.TPM {
		i.note("tpm", "the clone's TPM has the keys of %s", was.Name)
	}
	return i.end()
}

// dropUniqueSettings removes the settings that only the original guest can have: its redundancy group, its
// streams and its host devices.
func (i *importer) dropUniqueSettings() {
	g := &i.Guest
	if g.RedundancyGroup != "" {
		i.note("redundancy_group", "left out: the clone has no partner")
		// the failover policy was chosen for a redundancy group, which the clone is not in
		g.RedundancyGroup, g.Failover = "", ""
	}
	if len(g.Streams) > 0 || g.HeartbeatMs > 0 {
		i.note("streams", "left out, as is heartbeat_ms: both describe the original guest")
		g.Streams, g.HeartbeatMs = nil, 0
	}
	if len(g.SourceMACs) > 0 {
		i.note("source_macs", "left out: the clone must not send from the addresses of the original guest")
		g.SourceMACs = nil
	}
	if len(g.Devices) > 0 {
		i.note("devices", "left out: only one guest can use %s", strings.Join(g.Devices, ", "))
		g.Devices, g.DeviceAddresses = nil, nil
	}
}

// copyDisks gives each disk of the clone a new path next to the original, and lists the disks to copy. Read-only disks
// are not copied, because guests can share them.
func (i *importer) copyDisks(was config.Guest) {
	i.Guest.Disks = slices.Clone(was.Disks)
	for n := range i.Guest.Disks {
		d := &i.Guest.Disks[n]
		element := "disk " + d.Path
		switch {
		case d.ReadOnly():
			d.Image = ""
			continue
		case rbd.Is(d.Path):
			i.reject(element,
				"the disk is stored in Ceph: copy it there (`rbd deep cp`), "+
					"and add the clone from a definition with that disk (`bumpless guest export %s`)", was.Name)
			continue
		case was.Hypervisor == config.XenHypervisor:
			i.reject(element,
				"a disk under Xen is a block device on shared storage: copy it there, "+
					"and add the clone from a definition with that disk (`bumpless guest export %s`)", was.Name)
			continue
		}
		i.Copies = append(i.Copies, Copy{n, d.Path})
		d.Path, d.Image = clonePath(d.Path, was.Name, i.Guest.Name), pendingImage
		i.note(element,
			"copied to %s%s", d.Path, map[bool]string{true: ", without its snapshots"}[d.Format == config.FormatQcow2])
	}
}

// clonePath returns the path of the clone's disk. If the file name starts with the original guest's name, the new
// name replaces it. Otherwise the new name is prepended.
func clonePath(path, was, name string) string {
	folder, file := filepath.Split(path)
	if rest, is := strings.CutPrefix(file, was); is && (rest == "" || strings.ContainsAny(rest[:1], ".-_")) {
		return folder + name + rest
	}
	return folder + name + "-" + file
}

// newMAC returns a locally administered MAC address (IEEE 802, bit 1 of the first byte). The address is derived
// from the old address and the guest's name, so repeating a clone gives the same result.
func newMAC(was, guest string) string {
	if was == "" {
		return ""
	}
	hash := sha256.Sum256([]byte(was + " " + guest))
	return net.HardwareAddr(append([]byte{0x02}, hash[:5]...)).String()
}

// newUUID returns a UUID of version 8 (RFC 9562) that is derived like the result of newMAC.
func newUUID(was, guest string) string {
	b := sha256.Sum256([]byte(was + " " + guest))
	b[6], b[8] = b[6]&0x0f|0x80, b[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:16])
}
