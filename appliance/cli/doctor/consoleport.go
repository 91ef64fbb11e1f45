package doctor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"bumpless/appliance/host/devusers"
)

// port is the serial port of the operator's console.
type port struct {
	name   string             // of the device
	err    error              // it cannot be used
	usedBy []devusers.Process // other than our daemon
	// kernel: the kernel writes its messages there, so that systemd starts a getty at
	// each boot unless that is masked.
	kernel, masked bool
}

func (m *machine) checkConsole(context.Context) []Finding {
	path := m.self.Console.Device
	if path == "" {
		return []Finding{fine("the site file gives this host no serial console")}
	}
	p := port{name: path, err: isTerminal(path)}
	p.usedBy = slices.DeleteFunc(devusers.Users(path), isDaemon)
	name := filepath.Base(path)
	active, err := os.ReadFile("/sys/class/tty/console/active")
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return []Finding{notChecked("the kernel's consoles", err, "run it as root")}
	}
	p.kernel = slices.Contains(strings.Fields(string(active)), name)
	link, _ := os.Readlink("/etc/systemd/system/serial-getty@" + name + ".service") // none: not masked
	p.masked = link == "/dev/null"
	return judgeConsole(p)
}

// isDaemon tells whether the process is `bumpless run`.
func isDaemon(p devusers.Process) bool {
	return len(p.Words) > 1 && filepath.Base(p.Words[0]) == "bumpless" && p.Words[1] == "run"
}

// isTerminal says why the device cannot be a console. To open it may wait for a carrier,
// hence O_NONBLOCK.
func isTerminal(path string) error {
	fd, err := unix.Open(path, unix.O_RDWR|unix.O_NOCTTY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	_, err = unix.IoctlGetTermios(fd, unix.TCGETS)
	return err
}

func judgeConsole(p port) (found []Finding) {
	getty := "serial-getty@" + filepath.Base(p.name) + ".service"
	mask := "`systemctl mask --now " + getty + "`"
	const why = "the operator's console gets only some of the keys, and its answers are mixed with others"
	switch {
	case p.err != nil:
		return []Finding{{Severity: Warning, Summary: fmt.Sprintf("serial port %s cannot be used: %v", p.name, p.err), Impact: "the last way in is missing when the network is", Remedy: "correct hosts[].console.device in the site file, or switch the port on in the firmware"}}
	case len(p.usedBy) > 0:
		found = append(found, Finding{Severity: Warning, Summary: fmt.Sprintf("serial port %s is used by %v", p.name, p.usedBy[0]), Impact: why, Remedy: mask + ", or end that program"})
	case p.kernel && !p.masked:
		found = append(found, Finding{Severity: Warning, Summary: fmt.Sprintf("systemd starts a login prompt on %s at each boot, since the kernel uses that port", p.name), Impact: why, Remedy: mask})
	}
	return ifNone(found, fine("serial port %s is free for the operator's console", p.name))
}
