package vm

import (
	"slices"
	"strings"
)

// What a move's stop takes beside the guest's pages is mostly QEMU's loading its devices. For
// each PCI function it makes its maps of memory anew, and each function has such a map: twice
// as many functions take four times as long (vmstate_downtime_load; MEASUREMENTS.md, "What
// devices cost"). The rest is to stop and to run the guest.
const (
	stopUs = 10_000
	pciUs  = 700 // times the square of the number of PCI functions
	tpmUs  = 4_800
)

// DevicesMs is what a move's stop takes beside the guest's pages, in ms, on the machine on which
// it was measured. What it takes here the moves tell (gatewayapi.Result.StopFactor).
func (s Spec) DevicesMs() int {
	n := s.pciFunctions()
	us := stopUs + pciUs*n*n
	if s.TPM {
		us += tpmUs
	}
	return us / 1000
}

// DevicesMs is what a move's stop takes beside the guest's pages at this host, in ms, before the
// last moves have told more.
func (a Capabilities) DevicesMs(s Spec) int {
	if a.XenVersion != "" {
		return a.SwitchoverMs
	}
	return s.DevicesMs()
}

// pciFunctions of the guest, those of the machine included.
func (s Spec) pciFunctions() int {
	n := 3 + len(s.AllPorts()) + len(s.Devices) // host bridge, LPC bridge, random numbers
	if !s.BareChipset() {
		n += 2
	}
	scsi := false
	for _, d := range s.Disks {
		switch d.Bus {
		case SATA: // on the machine's own controller
		case SCSI:
			scsi = true
		default:
			n++
		}
	}
	for _, has := range []bool{scsi, s.Display, s.Display, s.Agent, s.Heartbeat, s.Watchdog != ""} { // a screen's pointer is on USB
		if has {
			n++
		}
	}
	return n
}

// bareChipset tells whether a q35 machine does without its SATA controller and its SMBus. Nothing
// uses them in a guest without SATA disks, and each makes the stop of a move longer.
func (s Spec) BareChipset() bool {
	return strings.Contains(s.Machine, "q35") && !slices.ContainsFunc(s.Disks, func(d Disk) bool { return d.Bus == SATA })
}
