package system

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"bumpless/image/efivars"
	"bumpless/image/slot"
)

// idle says which guests keep this host from being switched off or restarted. It asks
// the kernel: the daemon may be gone.
func idle(proc string) error {
	files, _ := filepath.Glob(proc + "/[0-9]*/comm") // fails for a malformed pattern only
	running := 0
	for _, file := range files {
		name, _ := os.ReadFile(file)
		if strings.HasPrefix(string(name), "qemu-system") && !asked(filepath.Dir(file)) {
			running++
		}
	}
	if running > 0 {
		return fmt.Errorf("%d guests run here: `drain` this host first", running)
	}
	return nil
}

// asked tells whether a QEMU runs no guest: the daemon asks it for its version and its CPU models.
func asked(process string) bool {
	line, _ := os.ReadFile(process + "/cmdline")
	return len(line) > 0 && !strings.Contains(string(line), "\x00guest=")
}

// restartIdle restarts the host where no guest runs just now: one may have come since the order.
func (m *machine) restartIdle() error {
	if err := idle("/proc"); err != nil {
		return err
	}
	return m.restart(slot.Requested)
}

// restart the host in order. Why is kept in the firmware's variables.
func (m *machine) restart(why slot.End) error {
	state, err := efivars.Load(efivars.Dir)
	if err == nil {
		state.Ending = why
		err = efivars.Save(efivars.Dir, state)
	}
	if err != nil {
		m.log.Warn("restart: the next start will not know why", "error", err)
	}
	unix.Sync()
	return unix.Reboot(unix.LINUX_REBOOT_CMD_RESTART)
}

func powerOff() error {
	unix.Sync()
	return unix.Reboot(unix.LINUX_REBOOT_CMD_POWER_OFF)
}
