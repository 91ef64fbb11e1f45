package vm

import (
	"slices"
	"strings"
)

// bareChipset tells whether a q35 machine does without its SATA controller and its SMBus. Nothing
// uses them in a guest without SATA disks, and each makes the stop of a move longer.
func (s Spec) BareChipset() bool {
	return strings.Contains(s.Machine, "q35") && !slices.ContainsFunc(s.Disks, func(d Disk) bool { return d.Bus == SATA })
}
