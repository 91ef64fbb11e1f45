//go:build linux

package vm

import (
	"slices"
	"strings"
)

// These constants model the fixed part of a move's blackout, in microseconds. Most of it is QEMU loading device
// state. QEMU rebuilds all memory maps for each PCI function, and each function has its own map, so the cost is
// quadratic in the number of functions (measured with the trace event vmstate_downtime_load). The rest is pausing
// and resuming the guest.
const (
	stopUs = 10_000
	pciUs  = 700 // multiplied by the square of the number of PCI functions
	tpmUs  = 4_800
)

// DevicesMs estimates the part of a move's blackout, in ms, that does not come from transferring memory pages. The
// estimate holds for the machine on which the constants above were measured. Real moves provide a correction factor for
// other machines (migratorapi.Result.StopFactor).
func (s Spec) DevicesMs() int {
	n := s.pciFunctions()
	us := stopUs + pciUs*n*n
	if s.TPM {
		us += tpmUs
	}
	return us / 1000
}

// DevicesMs estimates the blackout of a move to this host in ms, excluding the transfer of pages. The estimate is
// not yet corrected by the measurements of earlier moves.
func (a Capabilities) DevicesMs(s Spec) int {
	if a.XenVersion != "" {
		return a.SwitchoverMs
	}
	return s.DevicesMs()
}

// pciFunctions returns the number of PCI functions of the guest, including the chipset's.
func (s Spec) pciFunctions() int {
	n := 3 + len(s.AllPorts()) + len(s.Devices) // host bridge, LPC bridge, random number generator
	n += len(RootPorts(s.PCIAddresses()))
	if !s.BareChipset() {
		n += 2
	}
	scsi := false
	for _, d := range s.Disks {
		switch d.Bus {
		case SATA: // uses the machine's built-in controller
		case SCSI:
			scsi = true
		default:
			n++
		}
	}
	// Display counts twice: the VGA card, and the USB controller for the pointer
	for _, has := range []bool{scsi, s.Display, s.Display, s.Agent, s.HeartbeatMs > 0, s.Watchdog != ""} {
		if has {
			n++
		}
	}
	return n
}

// BareChipset reports whether the guest is a q35 machine whose SATA controller and SMBus can be disabled. A guest
// without SATA disks uses neither, and each lengthens the blackout of a move.
func (s Spec) BareChipset() bool {
	return strings.Contains(s.Machine, "q35") &&
		!slices.ContainsFunc(s.Disks, func(d Disk) bool { return d.Bus == SATA })
}
