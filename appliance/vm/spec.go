//go:build linux

package vm

import (
	"slices"

	"bumpless/appliance/config"
	"bumpless/appliance/host/hostmem"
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
