package system

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"bumpless/appliance/api"
	"bumpless/image/efivars"
	"bumpless/image/slot"
)

// checkIdle returns an error if guests are running, in which case the host must not reboot or power off. It scans the
// proc file system, because the daemon may be down.
func checkIdle(proc string) error {
	files, _ := filepath.Glob(proc + "/[0-9]*/comm") // Glob fails only on a bad pattern
	running := 0
	for _, file := range files {
		name, _ := os.ReadFile(file)
		if strings.HasPrefix(string(name), "qemu-system") && !isProbe(filepath.Dir(file)) {
			running++
		}
	}
	if running > 0 {
		return fmt.Errorf("this host runs %s; `host drain` it first", api.Count(running, "guest"))
	}
	return nil
}

// isProbe reports whether a QEMU process runs no guest. The daemon starts such processes to query QEMU's version and
// CPU models.
func isProbe(process string) bool {
	line, _ := os.ReadFile(process + "/cmdline")
	return len(line) > 0 && !strings.Contains(string(line), "\x00guest=")
}

// restartIdle reboots the host unless a guest is running. It checks again, because a guest may have started since the
// request.
func (m *machine) restartIdle() error {
	if err := checkIdle("/proc"); err != nil {
		return err
	}
	return m.restart(slot.Requested)
}

// restart syncs the disks and reboots the host. It saves the reason in the EFI variables for the next boot.
func (m *machine) restart(reason slot.End) error {
	state, err := efivars.Load(efivars.Dir)
	if err == nil {
		state.Ending = reason
		err = efivars.Save(efivars.Dir, state)
	}
	if err != nil {
		m.log.Warn("cannot save the reason for the reboot", "error", err)
	}
	unix.Sync()
	return unix.Reboot(unix.LINUX_REBOOT_CMD_RESTART)
}

func powerOff() error {
	unix.Sync()
	return unix.Reboot(unix.LINUX_REBOOT_CMD_POWER_OFF)
}
