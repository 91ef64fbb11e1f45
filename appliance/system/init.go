package system

import (
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Internal subcommands. The appliance runs them itself; users do not.
const (
	InitCommand    = "boot"
	MachineCommand = "machine"
)

// program is this program's path in the root file system.
const program = "/usr/bin/bumpless"

// restartDelay is the pause before a process that has exited is restarted.
const restartDelay = 500 * time.Millisecond

// Init runs as PID 1. It starts the machine process, restarts it whenever it exits, and reaps orphaned processes. Init
// never returns, because the kernel would panic.
func Init() {
	// Disable Ctrl-Alt-Del, which would reboot the host and kill all guests.
	if err := unix.Reboot(unix.LINUX_REBOOT_CMD_CAD_OFF); err != nil {
		fmt.Println("bumpless: cannot disable Ctrl-Alt-Del, so it will reboot this host:", err)
	}
	for {
		child, err := os.StartProcess(program, []string{"bumpless", MachineCommand}, &os.ProcAttr{
			Files: []*os.File{os.Stdin, os.Stdout, os.Stderr},
			Env:   os.Environ(),
		})
		if err != nil {
			fmt.Println("bumpless: cannot start the machine process:", err)
			time.Sleep(restartDelay)
			continue
		}
		reapUntil(child.Pid)
		fmt.Println("bumpless: the machine process exited and will be restarted")
		time.Sleep(restartDelay)
	}
}

// reapUntil reaps child processes until the process pid has exited.
func reapUntil(pid int) {
	for {
		var status unix.WaitStatus
		ended, err := unix.Wait4(-1, &status, 0, nil)
		if ended == pid && (status.Exited() || status.Signaled()) || err == unix.ECHILD {
			return
		}
	}
}
