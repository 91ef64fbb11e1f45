package system

import (
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Verbs of the program that no person types.
const (
	InitVerb    = "boot"
	MachineVerb = "machine"
)

// program is this program's path in the root file system.
const program = "/usr/bin/bumpless"

// againAfter is the pause before a process that has ended is started again.
const againAfter = 500 * time.Millisecond

// Init is process 1. It starts the machine's process, starts it again whenever it
// ends, and takes the exit status of every process that has lost its parent. It
// never returns: the kernel would panic.
func Init() {
	// Ctrl-Alt-Del would end every guest at once.
	if err := unix.Reboot(unix.LINUX_REBOOT_CMD_CAD_OFF); err != nil {
		fmt.Println("bumpless: Ctrl-Alt-Del restarts this host:", err)
	}
	for {
		child, err := os.StartProcess(program, []string{"bumpless", MachineVerb}, &os.ProcAttr{Files: []*os.File{os.Stdin, os.Stdout, os.Stderr}, Env: os.Environ()})
		if err != nil {
			fmt.Println("bumpless: start the machine's process:", err)
			time.Sleep(againAfter)
			continue
		}
		reapUntil(child.Pid)
		fmt.Println("bumpless: the machine's process has ended and is started again")
		time.Sleep(againAfter)
	}
}

// reapUntil waits for children, until the one with that number has ended.
func reapUntil(pid int) {
	for {
		var status unix.WaitStatus
		ended, err := unix.Wait4(-1, &status, 0, nil)
		if ended == pid && (status.Exited() || status.Signaled()) || err == unix.ECHILD {
			return
		}
	}
}
