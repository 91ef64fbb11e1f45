package instances

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"bumpless/appliance/config"
	"bumpless/appliance/host/hostmem"
	"bumpless/appliance/host/rbd"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/firmware"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// SpecOf converts a guest's definition into the hypervisor's specification for the host self.
func SpecOf(s config.Site, self config.Host, g config.Guest) vm.Spec {
	spec := vm.Spec{
		Name:             g.Name,
		MemoryMiB:        g.MemoryMiB,
		HugePages:        hostmem.HugePages(g.HugePages),
		VCPUs:            g.VCPUs,
		Machine:          g.Machine,
		CPU:              g.CPU,
		Accel:            s.QEMU.Accel,
		Kernel:           g.Kernel,
		Initrd:           g.Initrd,
		Cmdline:          g.Cmdline,
		CPUs:             self.GuestCPUs,
		Processors:       vm.Processors(g.CPUs),
		Firmware:         firmware.Kind(g.Firmware),
		TPM:              g.TPM,
		StateDir:         filepath.Join(s.StateDir, "guests", g.Name),
		Disks:            disksOf(g),
		DeltaCacheMiB:    g.MemoryMiB / 2, // a busy guest has data in about half of its memory
		Heartbeat:        g.HeartbeatMs > 0,
		Display:          g.Display,
		Agent:            g.Agent,
		Watchdog:         g.Watchdog,
		Windows:          g.OS == config.Windows,
		Topology:         g.Topology,
		PreferredCPUs:    g.PreferredCPUs,
		RealtimePriority: g.RealtimePriority,
		UUID:             g.UUID,
		SMBIOS:           g.SMBIOS,
		OEMStrings:       g.OEMStrings,
		Clock:            g.Clock,
		Disable:          g.Disable,
		SourceMACs:       g.SourceMACs,
		MaxFramesPerS:    g.FrameLimit(),
	}
	if spec.Windows && spec.Clock == "" {
		spec.Clock = config.ClockLocal
	}
	for device, address := range g.DeviceAddresses {
		if spec.DeviceAddresses == nil {
			spec.DeviceAddresses = map[string]vm.PCIAddress{}
		}
		spec.DeviceAddresses[self.Devices[device]] = pciAddress(g, address)
	}
	for _, device := range g.Devices {
		if address := self.Devices[device]; address != "" { // CheckSpec reports a missing address
			spec.Devices = append(spec.Devices, address)
		}
	}
	for _, p := range g.AllPorts() {
		spec.Ports = append(spec.Ports, vm.Port{
			MAC:      p.MAC,
			Bridge:   self.BridgeOf(p.Network),
			VLAN:     p.VLAN,
			Model:    p.Model,
			Vhost:    p.Vhost,
			LinkDown: p.Link == config.LinkDown,
			Address:  pciAddress(g, p.PCIAddress),
		})
	}
	return spec
}

// pciAddress converts an address in a guest's definition. The definition is valid, so an error means no address.
func pciAddress(g config.Guest, address string) vm.PCIAddress {
	bus, slot, _ := config.ParsePCIAddress(g.Machine, address)
	return vm.PCIAddress{Bus: bus, Slot: slot}
}

// disksOf converts a guest's disk definitions into the hypervisor's form.
func disksOf(g config.Guest) (list []vm.Disk) {
	for _, d := range g.Disks {
		disk := vm.Disk{
			Path:     d.Path,
			Format:   d.Format,
			Local:    d.Kind == config.DiskLocal,
			SizeMiB:  d.SizeMiB,
			Bus:      d.Bus,
			CD:       d.Kind == config.DiskCD,
			ReadOnly: d.ReadOnly(),
			Serial:   d.Serial,
			WWN:      d.WWN,
			Address:  pciAddress(g, d.PCIAddress),
		}
		// The path is validated, so an error means a plain file.
		if image, err := rbd.Parse(d.Path, d.CephUser, d.CephMonitors); err == nil {
			disk.Ceph = &image
		}
		list = append(list, disk)
	}
	return list
}

// Registration returns the part of a guest's definition that the cluster state needs for its decisions.
func Registration(g config.Guest) replicated.GuestSpec {
	replicate, byDefault := g.Replication()
	return replicated.GuestSpec{
		Name:            g.Name,
		MemoryMiB:       g.MemoryMiB,
		OwnCPUs:         ownCPUs(g),
		Group:           g.RedundancyGroup,
		BudgetMs:        g.BudgetMs,
		Preferred:       g.PreferredHost,
		LocalDisk:       HasLocalDisk(g),
		Replicate:       replicate,
		ReplicaOptional: byDefault,
		HostDevice:      len(g.Devices) > 0,
		Failover:        g.Failover,
		Standby:         standbyPolicy(g),
		Needs:           needs(g),
		Hypervisor:      LogName(g.Hypervisor),
	}
}

func standbyPolicy(g config.Guest) plan.StandbyPolicy {
	switch {
	case g.Standby == config.StandbyOff || !g.AllowsStandby():
		return plan.StandbyOff
	case g.Standby == config.StandbyWarm:
		return plan.StandbyWarm
	}
	return plan.StandbyAuto
}

// ownCPUs returns the number of host CPUs that the guest needs for itself alone.
func ownCPUs(g config.Guest) int {
	if g.CPUs == config.CPUsDedicated || g.CPUs == config.CPUsRealtime {
		return g.VCPUs
	}
	return 0
}

// needs returns what guest g requires of a host, in the form of replicated.GuestSpec.Needs.
func needs(g config.Guest) string {
	var networks []string
	for _, p := range g.AllPorts() {
		networks = append(networks, p.Network)
	}
	return resources(g.Devices, networks)
}

// Offers returns what host h provides to guests, in the form of replicated.Host.Offers.
func Offers(h config.Host) string {
	networks := slices.Collect(maps.Keys(h.Networks))
	if h.BusBridge != "" {
		networks = append(networks, config.StationNetwork)
	}
	return resources(slices.Collect(maps.Keys(h.Devices)), networks)
}

func resources(devices, networks []string) string {
	var words []string
	for _, name := range devices {
		words = append(words, "device:"+name)
	}
	for _, name := range networks {
		words = append(words, "network:"+name)
	}
	slices.Sort(words)
	return strings.Join(slices.Compact(words), " ")
}

// LogName returns the name of a hypervisor in the Raft log. QEMU has the empty name, for compatibility with logs
// that predate Xen support.
func LogName(hypervisor string) string {
	if hypervisor == config.QEMUHypervisor {
		return ""
	}
	return hypervisor
}

// HasLocalDisk reports whether the guest has a local disk, which ties its start to the host where it last ran.
func HasLocalDisk(g config.Guest) bool {
	return slices.ContainsFunc(g.Disks, func(d config.Disk) bool { return d.Kind == config.DiskLocal })
}

// LocalDiskPaths returns the paths of the guest's local disks.
func LocalDiskPaths(g config.Guest) (paths []string) {
	for _, d := range g.Disks {
		if d.Kind == config.DiskLocal {
			paths = append(paths, d.Path)
		}
	}
	return paths
}

// CheckSpec returns what this host lacks to run the guest under the settings of site.
func (h *Host) CheckSpec(site config.Site, g config.Guest) (missing []string, hasDisks bool) {
	self, _ := site.Host(h.Self)
	here, made := plan.HypervisorName(LogName(self.Hypervisor)), plan.HypervisorName(LogName(g.Hypervisor))
	if here != made {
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

// RAMBytes returns the maximum memory size that the guest's migration stream may announce.
func (h *Host) RAMBytes(guest string) uint64 {
	return uint64(h.Hypervisor.AllSpecs()[guest].MemoryMiB+overheadMiB) << 20
}

// overheadMiB is the memory that a migration stream may announce in addition to the guest's RAM: video memory (at
// most 512 MiB for QEMU's VGA), firmware and ROMs.
const overheadMiB = 512 + 64
