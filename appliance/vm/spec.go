package vm

import (
	"bumpless/appliance/host/hostmem"
	"bumpless/appliance/vm/firmware"
)

// Spec is what a guest is made of.
type Spec struct {
	Name      string
	MemoryMiB int
	HugePages hostmem.HugePages
	VCPUs     int
	Machine   string // a versioned machine type: both ends of a move must have it
	CPU       string // QEMU's CPU model
	Accel     string // kvm or tcg
	Kernel    string // path
	Initrd    string // path
	Cmdline   string
	// Firmware boots a guest without a kernel from its first disk that can be booted.
	Firmware firmware.Kind
	TPM      bool
	StateDir string // of this host's copies of its UEFI variables and its TPM
	Ports    []Port
	CPUs     []int // host CPUs of its vCPUs; none: all
	// Processors says what a vCPU has of them.
	Processors Processors
	Disks      []Disk   // in the order in which they are booted
	Devices    []string // PCI addresses of devices of this host, bound to vfio-pci
	Display    bool     // a screen and a pointer, by VNC on a unix socket
	Agent      bool     // a port for the guest agent
	Watchdog   string   // what the guest's own watchdog does, WatchdogReset or WatchdogPowerOff; "" for none
	Windows    bool     // its clock shows local time
	// DeltaCacheMiB is what each gateway of a move may keep of the guest's memory,
	// so that a page which is sent again goes as what has changed of it.
	DeltaCacheMiB int
	// Heartbeat: the guest has a HeartbeatPort.
	Heartbeat bool
}

// FirmwareFiles are the files of this host that hold what the guest's firmware and TPM remember,
// below StateDir.
func (s Spec) FirmwareFiles() []string { return firmware.Files(s.Firmware, s.TPM) }

// Processors that a guest's vCPUs have.
type Processors string

// Shared CPUs are balanced by the kernel. Dedicated ones are one for each vCPU. Realtime ones are so, too,
// and nothing but the kernel's own interrupts a vCPU; the guest's memory stays in RAM.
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

// Port of a guest: a network card on a bridge of the host.
type Port struct {
	MAC    string
	Bridge string // "" in a test: the guest has no such port
	VLAN   int    // its only one, without a tag for the guest; 0: whatever the bridge passes
	Model  string // VirtioNet, or E1000e for a system without virtio drivers
	Vhost  bool   // the kernel carries the frames of a VirtioNet, and not QEMU
	// StandbyFor is the PCI address of the device that this port takes the place of while the guest
	// moves: QEMU's net_failover. "" for none.
	StandbyFor string
}

// Models of network cards.
const (
	VirtioNet = "virtio"
	E1000e    = "e1000e"
)

// ports that the guest has on this host.
func (s Spec) AllPorts() (list []Port) {
	for _, p := range s.Ports {
		if p.Bridge != "" {
			list = append(list, p)
		}
	}
	return list
}
