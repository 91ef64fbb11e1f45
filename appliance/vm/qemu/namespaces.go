package qemu

import (
	"os"
	"os/exec"
	"syscall"

	"bumpless/appliance/vm"
)

// startConfined starts an instance's process in its own cgroup, namespaces and session. The separate session lets it
// outlive the daemon. If the host does not allow the cgroup or the namespaces, the process starts without them.
func (r *Runner) startConfined(s vm.Spec, instanceDir string, command func() *exec.Cmd) (cmd *exec.Cmd, err error) {
	groups := []*os.File{nil}
	if group, _ := r.Groups.Open(instanceDir); group != nil { // `bumpless doctor` reports why a cgroup is unavailable
		defer group.Close()
		groups = []*os.File{group, nil}
	}
	start := func(namespaces uintptr) error {
		for _, group := range groups {
			cmd = command()
			cmd.SysProcAttr = &syscall.SysProcAttr{
				Setsid:      true,
				Cloneflags:  namespaces,
				UseCgroupFD: group != nil,
				CgroupFD:    int(group.Fd()),
			}
			if err = cmd.Start(); err == nil {
				break
			}
		}
		return err
	}
	if r.HostNamespaces {
		err = start(0)
	} else if refused := start(namespaceFlags(s)); refused != nil && start(0) == nil {
		r.warn(s.Name, "the guest's QEMU runs in the host's namespaces", refused)
	}
	return cmd, err
}

// namespaceFlags returns the clone flags for the namespaces of a guest's QEMU process (namespaces(7)).
//
// The network namespace has no interfaces, so a guest that escapes from QEMU cannot reach the LANs or a BMC.
// QEMU stays in the host's network namespace if it must connect to Ceph. It always shares the host's mounts,
// and its process IDs, which are needed to pin the vCPUs.
func namespaceFlags(s vm.Spec) uintptr {
	const always = syscall.CLONE_NEWIPC | syscall.CLONE_NEWUTS
	if usesCeph(s) {
		return always
	}
	return always | syscall.CLONE_NEWNET
}
