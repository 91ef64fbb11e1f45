// Package serverinit has the code that the init processes of emulated servers share.
package serverinit

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// Main calls run, which returns only on failure. It then prints the error and powers the server off.
func Main(name string, run func() error) {
	err := run()
	fmt.Printf("%s: FAILED: %v\n", name, err)
	time.Sleep(time.Second) // let the serial port drain
	_ = unix.Reboot(unix.LINUX_REBOOT_CMD_POWER_OFF)
}

// Mount mounts proc, sysfs, devtmpfs and tracefs.
func Mount() error {
	for _, m := range []struct{ kind, at string }{
		{"proc", "/proc"}, {"sysfs", "/sys"}, {"devtmpfs", "/dev"}, {"tracefs", "/sys/kernel/tracing"},
	} {
		if err := unix.Mount(m.kind, m.at, m.kind, 0, ""); err != nil && err != unix.EBUSY {
			return fmt.Errorf("mount %s: %w", m.at, err)
		}
	}
	return nil
}
