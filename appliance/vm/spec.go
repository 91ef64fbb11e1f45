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

// Spec describes a guest's virtual hardware on one host.
type Spec struct {
	Name      string
	MemoryMiB int
	HugePages hostmem.HugePages
	VCPUs     int
	Machine   string // versioned machine type, which both ends of a move must support
	CPU       string // QEMU's CPU model
	Accel     string // kvm or tcg
	Kernel    string // path
	Initrd    string // path
	Cmdline   string
	// Alone is true if the host starts the instance without a quorum. See MarkAlone.
	Alone bool
	// Firmware boots a guest that has no Kernel from its first bootable disk.
	Firmware firmware.Kind
	TPM      bool
	StateDir string // directory for the guest's UEFI variables and TPM state on this host
	Ports    []Port
	CPUs     []int // host CPUs that the vCPUs may run on; empty means all
	// Processors sets whether the vCPUs share those host CPUs.
	Processors Processors
	Disks      []Disk   // in boot sequence
	Devices    []string // PCI addresses of passed-through host devices, bound to vfio-pci
	Display    bool     // adds a screen and a pointer, served by VNC on a unix socket
	Agent      bool     // adds a port for the guest agent
	Watchdog   string   // action of the guest's watchdog, WatchdogReset or WatchdogPowerOff; "" for none
	Windows    bool     // the guest gets Hyper-V's CPU flags
	// DeviceAddresses maps entries of Devices to their addresses in the guest.
	DeviceAddresses map[string]PCIAddress
	// The following fields have the same meaning as in config.Guest.
	Topology         config.Topology
	PreferredCPUs    []int
	RealtimePriority int
	UUID             string
	SMBIOS           map[string]string
	OEMStrings       []string
	Clock            string
	Disable          []string
	SourceMACs       []string
	MaxFramesPerS    int
	// DeltaCacheMiB is the largest size of the cache in which a migration process keeps recently transferred pages.
	// If a cached page must be sent again, only its changes are sent.
	DeltaCacheMiB int
	// Heartbeat is true if the guest has a heartbeat port (qemu.HeartbeatPort).
	Heartbeat bool
}

// FirmwareFiles returns the files that hold the guest's UEFI variables and TPM state, relative to StateDir.
func (s Spec) FirmwareFiles() []string { return firmware.Files(s.Firmware, s.TPM) }

// Processors sets how a guest's vCPUs use the host's CPUs.
type Processors string

// With Shared, the kernel balances the vCPUs over the guest CPUs. With Dedicated, each vCPU has its own CPU. Realtime
// is like Dedicated, but only the kernel can preempt a vCPU, and the guest's memory is locked in RAM.
const (
	Shared    Processors = "shared"
	Dedicated Processors = "dedicated"
	Realtime  Processors = "realtime"
)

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
	Model  string // VirtioNet, or E1000e for a system without virtio drivers
	Vhost  bool   // the kernel (vhost-net) forwards a VirtioNet's frames instead of QEMU
	// LinkDown keeps the port off its bridge, and shows the guest no link.
	LinkDown bool
	Address  PCIAddress
}

// Models of network cards.
const (
	VirtioNet = "virtio"
	E1000e    = "e1000e"
)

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
		Processors:       Processors(g.CPUs),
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
