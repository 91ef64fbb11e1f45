package background

import (
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"
)

// nice is added to this process's nice value. It leaves a thread a third of the CPU time of a guest's thread.
const nice = 5

func ownGroup(cmd *exec.Cmd) {
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	cmd.SysProcAttr.Setpgid = true
}

// Lower gives all threads of a process group a lower priority than this process has.
func Lower(group int) {
	if priority, err := unix.Getpriority(unix.PRIO_PROCESS, 0); err == nil { // the kernel returns 20 minus nice
		_ = unix.Setpriority(unix.PRIO_PGRP, group, 20-priority+nice) // fails only if the group has ended
	}
}
