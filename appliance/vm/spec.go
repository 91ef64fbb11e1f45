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
