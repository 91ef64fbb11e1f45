package qemu

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"bumpless/appliance/host/child"
	"bumpless/appliance/vm"
)

// guestUID returns the user and group ID of the guest's QEMU process.
//
// Each guest has its own ID, so a guest that escapes from QEMU cannot reach the host's files or another guest.
// QEMU opens its files as root and changes its ID before the guest runs. It reaches sockets that are created
// later, for disk migration and replication, through a descriptor of the instance's directory.
func guestUID(guest string) int { return child.User(child.Hypervisor, guest) }

// openFolder lets the guest's QEMU user enter the instance's directory, and returns an O_PATH descriptor for it.
func openFolder(s vm.Spec, dir string) (*os.File, error) {
	if child.CanChangeUser() {
		if err := errors.Join(os.Chown(dir, -1, guestUID(s.Name)), os.Chmod(dir, 0o710)); err != nil {
			return nil, fmt.Errorf("give QEMU access to the instance's directory: %w", err)
		}
	}
	return os.OpenFile(dir, unix.O_PATH|unix.O_DIRECTORY, 0)
}

// userArguments returns the QEMU arguments for the seccomp sandbox and for dropping root. Dropping root needs
// elevateprivileges=allow. That is safe, because afterwards the process is unprivileged and cannot start programs.
func userArguments(s vm.Spec, canChange bool) []string {
	const sandbox = "on,obsolete=deny,spawn=deny,resourcecontrol=deny,elevateprivileges="
	user := guestUID(s.Name)
	if !canChange {
		return []string{"-sandbox", sandbox + "deny"}
	}
	return []string{"-sandbox", sandbox + "allow", "-run-with", fmt.Sprintf("user=%d:%d", user, user)}
}
