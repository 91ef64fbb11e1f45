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

// Cloned is a new guest with the hardware of another one. Each of its disks names an image, which is
// yet to be made of the other guest's disk.
type Cloned struct {
	Imported
	Copies []Copy
}

// Copy of a disk.
type Copy struct {
	Image    string // name of the image on the way
	From, To string // paths
}

// Clone makes the definition of a guest like was, with another name. What only one guest can have is
// new or left out, which Notes say; a disk that cannot be copied is refused by its path.
func Clone(was config.Guest, name string) (Cloned, error) {
	i := &importer{Imported: Imported{Guest: was}}
	g := &i.Guest
	g.Name, g.Autostart = name, nil // whoever adds it says whether it starts
	i.leaveOutWhatIsOfOne()
	g.MAC = newMAC(was.MAC, name)
	g.Ports = slices.Clone(was.Ports)
	for n := range g.Ports {
		g.Ports[n].MAC, g.Ports[n].StandbyFor = newMAC(was.Ports[n].MAC, name), ""
	}
	copies := i.copyDisks(was)
	i.note("system", "it has the host name, SSH keys and fixed addresses of %s: change them before both run in one network", was.Name)
	i.note("mac", "new ones: a network configuration that names the old ones must be adapted")
	if strings.HasPrefix(was.Firmware, config.FirmwareUEFI) {
		i.note("firmware", newVariables)
	}
	if was.TPM {
		i.note("tpm", newTPM)
	}
	made, err := i.end()
	return Cloned{made, copies}, err
}

// leaveOutWhatIsOfOne guest: its partners, what it publishes, and the host's devices.
func (i *importer) leaveOutWhatIsOfOne() {
	g := &i.Guest
	if g.RedundancyGroup != "" {
		i.note("redundancy_group", "left out: the clone is nobody's partner")
		g.RedundancyGroup, g.WhenIsolated = "", "" // which follows from the partners
	}
	if len(g.Streams) > 0 || g.HeartbeatMs > 0 {
		i.note("streams", "left out, and heartbeat_ms: the site file has them for its own guests")
		g.Streams, g.HeartbeatMs = nil, 0
	}
	if len(g.Devices) > 0 {
		i.note("devices", "left out: %s can be one guest's only", strings.Join(g.Devices, ", "))
		g.Devices = nil
	}
}

// copyDisks to new files beside the old ones. Discs in drives are read by any number of guests.
func (i *importer) copyDisks(was config.Guest) (copies []Copy) {
	i.Guest.Disks = slices.Clone(was.Disks)
	for n := range i.Guest.Disks {
		d := &i.Guest.Disks[n]
		element := "disk " + d.Path
		switch {
		case d.Kind == config.DiskCD:
			continue
		case rbd.Is(d.Path):
			i.reject(element, "it lies in Ceph: copy it there (`rbd deep cp`), and add the clone by a definition with that disk (`bumpless guest export %s`)", was.Name)
			continue
		case was.Hypervisor == config.XenHypervisor:
			i.reject(element, "a disk under Xen is a device of the storage: copy it there, and add the clone by a definition with that disk (`bumpless guest export %s`)", was.Name)
			continue
		}
		c := Copy{Image: cloneImage(i.Guest.Name, n), From: d.Path, To: clonePath(d.Path, was.Name, i.Guest.Name)}
		i.note(element, "its copy is %s%s", c.To, map[bool]string{true: ", without its snapshots"}[d.Format == config.FormatQcow2])
		d.Path, d.Image = c.To, c.Image
		copies = append(copies, c)
	}
	return copies
}

// clonePath has the new guest's name in the place of the old one's, or before the file's own.
func clonePath(path, was, name string) string {
	folder, file := filepath.Split(path)
	if rest, is := strings.CutPrefix(file, was); is && (rest == "" || strings.ContainsAny(rest[:1], ".-_")) {
		return folder + name + rest
	}
	return folder + name + "-" + file
}

// cloneImage names the n-th disk's image, in 32 bytes at most.
func cloneImage(guest string, n int) string {
	const longest = 32 - len("-clone-0")
	return fmt.Sprintf("%s-clone-%d", strings.TrimRight(guest[:min(len(guest), longest)], "-"), n)
}

// newMAC is one of those that are administered locally (IEEE 802, bit 1 of the first byte). It
// follows from the old one and the guest's name, so that a clone that is made anew has the same.
func newMAC(was, guest string) string {
	if was == "" {
		return ""
	}
	hash := sha256.Sum256([]byte(was + " " + guest))
	return net.HardwareAddr(append([]byte{0x02}, hash[:5]...)).String()
}
