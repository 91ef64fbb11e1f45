// Package serverinit is what the inits of emulated servers have in common.
package serverinit

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// Main runs a server's init, which does not return as long as all is well, and switches the server off
// after its error.
func Main(name string, run func() error) {
	err := run()
	fmt.Printf("%s: FAILED: %v\n", name, err)
	time.Sleep(time.Second) // let the serial port drain
	_ = unix.Reboot(unix.LINUX_REBOOT_CMD_POWER_OFF)
}

// Mount the kernel's file systems.
func Mount() error {
	for _, m := range []struct{ kind, at string }{{"proc", "/proc"}, {"sysfs", "/sys"}, {"devtmpfs", "/dev"}, {"tracefs", "/sys/kernel/tracing"}} {
		if err := unix.Mount(m.kind, m.at, m.kind, 0, ""); err != nil && err != unix.EBUSY {
			return fmt.Errorf("mount %s: %w", m.at, err)
		}
	}
	return nil
}
