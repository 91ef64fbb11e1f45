package qemu

import (
	"os"
	"os/exec"
	"syscall"

	"bumpless/appliance/vm"
)

// startConfined starts a copy's process in its control group and its namespaces, and in a session of
// its own, so that it outlives the daemon. A guest runs without what the host does not grant.
func (r *Runner) startConfined(s vm.Spec, copyDir string, command func() *exec.Cmd) (cmd *exec.Cmd, err error) {
	groups := []*os.File{nil}
	if group, _ := r.Groups.Open(copyDir); group != nil { // `bumpless doctor` says why there is none
		defer group.Close()
		groups = []*os.File{group, nil}
	}
	start := func(namespaces uintptr) error {
		for _, group := range groups {
			cmd = command()
			cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Cloneflags: namespaces, UseCgroupFD: group != nil, CgroupFD: int(group.Fd())}
			if err = cmd.Start(); err == nil {
				break
			}
		}
		return err
	}
	if r.HostNamespaces {
		err = start(0)
	} else if refused := start(s.Namespaces()); refused != nil && start(0) == nil {
		r.warn(s.Name, "the guest's QEMU runs in the host's namespaces", refused)
	}
	return cmd, err
}
