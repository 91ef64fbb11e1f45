package instances

import (
	"fmt"
	"path/filepath"
	"slices"

	"bumpless/appliance/config"
	"bumpless/appliance/host/hostmem"
	"bumpless/appliance/host/rbd"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/firmware"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// SpecOf a guest on this host, in the hypervisor's words.
func SpecOf(s config.Site, self config.Host, g config.Guest) vm.Spec {
	spec := vm.Spec{Name: g.Name, MemoryMiB: g.MemoryMiB, HugePages: hostmem.HugePages(g.HugePages), VCPUs: g.VCPUs, Machine: g.Machine, CPU: g.CPU,
		Accel: s.QEMU.Accel, Kernel: g.Kernel, Initrd: g.Initrd, Cmdline: g.Cmdline, CPUs: self.GuestCPUs, Processors: vm.Processors(g.CPUs),
		Firmware: firmware.Kind(g.Firmware), TPM: g.TPM, StateDir: filepath.Join(s.StateDir, "guests", g.Name),
		Disks: disksOf(g), DeltaCacheMiB: g.MemoryMiB * s.Move.DeltaCachePercent / 100,
		Heartbeat: g.HeartbeatMs > 0, Display: g.Display, Agent: g.Agent, Watchdog: g.Watchdog, Windows: g.OS == config.Windows}
	for _, device := range g.Devices {
		if address := self.Devices[device]; address != "" { // else CheckSpec tells it
			spec.Devices = append(spec.Devices, address)
		}
	}
	for _, p := range g.AllPorts() {
		spec.Ports = append(spec.Ports, vm.Port{MAC: p.MAC, Bridge: self.BridgeOf(p.Network), VLAN: p.VLAN, Model: p.Model, Vhost: p.Vhost, StandbyFor: self.Devices[p.StandbyFor]})
	}
	return spec
}

// disksOf are a guest's disks in the hypervisor's words.
func disksOf(g config.Guest) (list []vm.Disk) {
	for _, d := range g.Disks {
		cd := d.Kind == config.DiskCD
		disk := vm.Disk{Path: d.Path, Format: d.Format, Local: d.Kind == config.DiskLocal, SizeMiB: d.SizeMiB, Replicated: d.Replicate, Bus: d.Bus, CD: cd, ReadOnly: cd}
		if image, err := rbd.Parse(d.Path, d.CephUser, d.CephMonitors); err == nil { // else a file: the site file was checked
			disk.Ceph = &image
		}
		list = append(list, disk)
	}
	return list
}

// Registration is what the log decides by.
func Registration(g config.Guest) replicated.GuestSpec {
	return replicated.GuestSpec{Name: g.Name, MemoryMiB: g.MemoryMiB, Group: g.RedundancyGroup, BudgetMs: g.BudgetMs, Preferred: g.PreferredHost,
		LocalDisk: HasLocalDisk(g), HostDevice: tied(g), WhenIsolated: replicated.Isolation(g.WhenIsolated), Hypervisor: LogName(g.Hypervisor)}
}

// tied tells whether the guest has a device of its host that no port takes the place of.
func tied(g config.Guest) bool {
	return slices.ContainsFunc(g.Devices, func(device string) bool {
		return !slices.ContainsFunc(g.Ports, func(p config.Port) bool { return p.StandbyFor == device })
	})
}

// LogName of a hypervisor of the site file. QEMU has none, so that a log of QEMU hosts is as it
// always was.
func LogName(hypervisor string) string {
	if hypervisor == config.QEMUHypervisor {
		return ""
	}
	return hypervisor
}

// HasLocalDisk tells whether the guest can be started only where it ran last.
func HasLocalDisk(g config.Guest) bool {
	return slices.ContainsFunc(g.Disks, func(d config.Disk) bool { return d.Kind == config.DiskLocal })
}

// CheckSpec returns what this host lacks to run the guest under the settings of site.
func (h *Host) CheckSpec(site config.Site, g config.Guest) (missing []string, hasDisks bool) {
	self, _ := site.Host(h.Self)
	if here, made := plan.HypervisorName(LogName(self.Hypervisor)), plan.HypervisorName(LogName(g.Hypervisor)); here != made {
		return []string{fmt.Sprintf("it runs %s, and the guest is made for %s", here, made)}, false
	}
	for _, p := range g.AllPorts() {
		if self.BridgeOf(p.Network) == "" {
			missing = append(missing, fmt.Sprintf("network %s: name its bridge in hosts[].networks", p.Network))
		}
	}
	for _, device := range g.Devices {
		if self.Devices[device] == "" {
			missing = append(missing, fmt.Sprintf("device %s: name its PCI address in hosts[].devices", device))
		}
	}
	more, hasDisks := h.Hypervisor.Missing(SpecOf(site, self, g))
	return append(missing, more...), hasDisks
}

// RAMBytes bounds what the migration stream of a guest may announce.
func (h *Host) RAMBytes(guest string) uint64 {
	return uint64(h.Hypervisor.AllSpecs()[guest].MemoryMiB+overheadMiB) << 20
}

// overheadMiB beside the guest's RAM that its stream may announce: video memory, of
// which QEMU's VGA has 512 MiB at most, firmware and ROMs.
const overheadMiB = 512 + 64
