package vm

import (
	"syscall"
)

// namespaces that a guest's QEMU has for itself (namespaces(7)). In its own network it has no
// interface but its taps' descriptors: a guest that breaks out of QEMU reaches neither the LANs nor a
// BMC. QEMU connects to Ceph itself, and needs the host's network for that.
//
// It keeps the host's process IDs, by which its vCPUs are pinned, and the host's mounts.
func (s Spec) Namespaces() uintptr {
	const always = syscall.CLONE_NEWIPC | syscall.CLONE_NEWUTS
	if s.OnCeph() {
		return always
	}
	return always | syscall.CLONE_NEWNET
}
