package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// hypervisor checks that a server runs the guest's hypervisor, and that the hypervisor supports all the guest's
// settings.
func (c *checker) hypervisor(at string, g Guest, s Site) {
	c.oneOf(at+".hypervisor", g.Hypervisor, QEMUHypervisor, XenHypervisor)
	if !slices.Contains([]string{QEMUHypervisor, XenHypervisor}, g.Hypervisor) {
		return
	}
	available := slices.ContainsFunc(s.Hosts, func(h Host) bool { return mayServe(h) && h.Hypervisor == g.Hypervisor })
	c.must(available, at+".hypervisor",
		"no server of this site runs %s: see hosts[].hypervisor", g.Hypervisor)
	if g.Hypervisor != XenHypervisor {
		return
	}
	c.must(g.Kernel != "", at+".kernel", "missing: a guest under Xen is started from a kernel and an initrd")
	asked := map[string]bool{
		"machine":           g.Machine != "",
		"cpu":               g.CPU != "",
		"os":                g.OS == Windows,
		"tpm":               g.TPM,
		"display":           g.Display,
		"agent":             g.Agent,
		"heartbeat_ms":      g.HeartbeatMs != 0,
		"watchdog":          g.Watchdog != "",
		"devices":           len(g.Devices) > 0,
		"uuid":              g.UUID != "",
		"smbios":            len(g.SMBIOS) > 0,
		"oem_strings":       len(g.OEMStrings) > 0,
		"clock":             g.Clock != "",
		"disable":           len(g.Disable) > 0,
		"topology":          g.Topology != Topology{},
		"preferred_cpus":    len(g.PreferredCPUs) > 0,
		"realtime_priority": g.RealtimePriority != 0,
		"device_addresses":  len(g.DeviceAddresses) > 0,
		"huge_pages":        g.HugePages != "",
		"cpus":              g.CPUs == CPUsRealtime,
	}
	for i, d := range g.Disks {
		asked[fmt.Sprintf("disks[%d].serial", i)] = d.Serial != ""
		asked[fmt.Sprintf("disks[%d].wwn", i)] = d.WWN != ""
		asked[fmt.Sprintf("disks[%d].pci_address", i)] = d.PCIAddress != ""
	}
	for i, p := range g.Ports {
		asked[fmt.Sprintf("ports[%d].link", i)] = p.Link == LinkDown
		asked[fmt.Sprintf("ports[%d].pci_address", i)] = p.PCIAddress != ""
		asked[fmt.Sprintf("ports[%d].vhost", i)] = p.Vhost
		vlan, model := fmt.Sprintf("ports[%d].vlan", i), fmt.Sprintf("ports[%d].model", i)
		// With os: windows the model defaults to e1000e. Report it only if the user wrote it.
		asked[vlan], asked[model] = p.VLAN != 0, p.Model == ModelE1000e && c.has(at+"."+model)
	}
	for _, field := range slices.Sorted(maps.Keys(asked)) {
		c.must(!asked[field], at+"."+field, "a guest under Xen cannot have this yet: leave it out")
	}
	for i, d := range g.Disks {
		c.xenDisk(fmt.Sprintf("%s.disks[%d]", at, i), d)
	}
}

// xenDisk checks a disk of a Xen guest. The dom0 kernel forwards the guest's I/O to a block device. The disk cannot
// be a file, because a loop device would have a separate cache on each server.
func (c *checker) xenDisk(at string, d Disk) {
	c.must(strings.HasPrefix(d.Path, "/dev/"), at+".path",
		"%.200q, but a disk under Xen is a block device that all servers reach, such as a LUN: "+
			"want /dev/disk/by-id/NAME", d.Path)
	c.must(d.Kind == DiskShared || d.Kind == "", at+".kind",
		"%.60q, but a guest under Xen supports only shared disks: want shared", d.Kind)
	c.must(d.Format == FormatRaw, at+".format",
		"%.60q, but a guest under Xen supports only raw disks: want raw (`qemu-img convert -O raw`)", d.Format)
	c.must(d.Bus == BusVirtio || !c.has(at+".bus"), at+".bus",
		"%.60q, but under Xen a guest finds its disks at /dev/xvda, /dev/xvdb, …: leave it out", d.Bus)
	c.must(!d.setsReplicate(true) || d.Kind != DiskLocal, at+".replicate",
		"true, but the disks of a guest under Xen cannot be replicated: leave it out and use a shared disk")
	c.must(d.Image == "", at+".image",
		"%.60q, but disks are not created for a guest under Xen: leave it out, "+
			"and create the disk with `qemu-img convert -O raw`", d.Image)
}
