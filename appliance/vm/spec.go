//go:build linux

package vm

import (
	"path/filepath"
	"slices"

	"bumpless/appliance/config"
	"bumpless/appliance/host/hostmem"
	"bumpless/appliance/host/rbd"
	"bumpless/appliance/vm/firmware"
)

// Spec is a guest's definition, with what one host adds to it. See SpecOf.
type Spec struct {
	config.Guest

	// These fields hide those of the definition, and hold them in this host's terms.
	HugePages hostmem.HugePages
	Firmware  firmware.Kind
	Ports     []Port
	Disks     []Disk   // in boot sequence
	Devices   []string // PCI addresses of passed-through host devices, bound to vfio-pci
	// DeviceAddresses maps entries of Devices to their addresses in the guest.
	DeviceAddresses map[string]PCIAddress

	Accel    string // kvm or tcg
	HostCPUs []int  // host CPUs that the vCPUs may run on; empty means all
	StateDir string // directory for the guest's UEFI variables and TPM state on this host
	// Alone is true if the host starts the instance without a quorum. See MarkAlone.
	Alone bool
	// DeltaCacheMiB is the largest size of the cache in which a migrator keeps recently transferred pages.
	// If a cached page must be sent again, only its changes are sent.
	DeltaCacheMiB int
}

// FirmwareFiles returns the files that hold the guest's UEFI variables and TPM state, relative to StateDir.
func (s Spec) FirmwareFiles() []string { return firmware.Files(s.Firmware, s.TPM) }

// Actions of a guest's own watchdog, an Intel 6300ESB.
const (
	WatchdogReset    = "reset"
	WatchdogPowerOff = "poweroff"
)

// Port is a virtual network card of a guest, connected to a bridge on the host.
type Port struct {
	MAC    string
	Bridge string // "" omits the port, as tests do
	VLAN   int    // access VLAN, untagged in the guest; 0 passes whatever the bridge forwards
	Model  string // config.ModelVirtio, or config.ModelE1000e for a system without virtio drivers
	Vhost  bool   // the kernel (vhost-net) forwards a virtio port's frames instead of QEMU
	// LinkDown keeps the port off its bridge, and shows the guest no link.
	LinkDown bool
	Address  PCIAddress
}

// AllPorts returns the guest's ports that have a bridge on this host.
func (s Spec) AllPorts() (list []Port) {
	for _, p := range s.Ports {
		if p.Bridge != "" {
			list = append(list, p)
		}
	}
	return list
}

// PCIAddresses returns the fixed addresses of the guest's devices.
func (s Spec) PCIAddresses() (list []PCIAddress) {
	for _, p := range s.AllPorts() {
		list = append(list, p.Address)
	}
	for _, d := range s.Disks {
		list = append(list, d.Address)
	}
	for _, device := range s.Devices {
		list = append(list, s.DeviceAddresses[device])
	}
	return slices.DeleteFunc(list, func(a PCIAddress) bool { return a == PCIAddress{} })
}

// SpecOf converts a guest's definition into the hypervisor's specification for the host self.
func SpecOf(s config.Site, self config.Host, g config.Guest) Spec {
	spec := Spec{
		Guest:         g,
		HugePages:     hostmem.HugePages(g.HugePages),
		Accel:         s.QEMU.Accel,
		HostCPUs:      self.GuestCPUs,
		Firmware:      firmware.Kind(g.Firmware),
		StateDir:      filepath.Join(s.StateDir, "guests", g.Name),
		Disks:         disksOf(g),
		DeltaCacheMiB: g.MemoryMiB / 2, // a busy guest has data in about half of its memory
	}
	spec.MaxFramesPerS = g.FrameLimit()
	if g.OS == config.Windows && spec.Clock == "" {
		spec.Clock = config.ClockLocal
	}
	for device, address := range g.DeviceAddresses {
		if spec.DeviceAddresses == nil {
			spec.DeviceAddresses = map[string]PCIAddress{}
		}
		spec.DeviceAddresses[self.Devices[device]] = pciAddress(g, address)
	}
	for _, device := range g.Devices {
		if address := self.Devices[device]; address != "" { // plan.Fit reports a missing device
			spec.Devices = append(spec.Devices, address)
		}
	}
	for _, p := range g.AllPorts() {
		spec.Ports = append(spec.Ports, Port{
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
func pciAddress(g config.Guest, address string) PCIAddress {
	bus, slot, _ := config.ParsePCIAddress(g.Machine, address)
	return PCIAddress{Bus: bus, Slot: slot}
}

// disksOf converts a guest's disk definitions into the hypervisor's form.
func disksOf(g config.Guest) (list []Disk) {
	for _, d := range g.Disks {
		disk := Disk{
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
