package qemu

import (
	"errors"
	"testing"

	"bumpless/appliance/vm"
)

func TestALockedImageIsErrDiskInUse(t *testing.T) {
	for output, want := range map[string]bool{
		`: qemu-system-x86_64: -blockdev {...}: Failed to get "write" lock`:      true,
		`: qemu-system-x86_64: -device {...}: Failed to get shared "write" lock`: true,
		`: qemu-system-x86_64: no such bridge`:                                   false,
	} {
		if err := startError(errGone, output); errors.Is(err, vm.ErrDiskInUse) != want || !errors.Is(err, errGone) {
			t.Errorf("startError(%q) = %v; want ErrDiskInUse: %v", output, err, want)
		}
	}
}
