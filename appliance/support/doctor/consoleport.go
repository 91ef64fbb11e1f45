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

// port describes the serial port of the operator's console.
type port struct {
	name   string             // path of the device
	err    error              // why the port cannot be used
	usedBy []devusers.Process // processes other than the daemon
	// kernel is true if the port is a kernel console on a host with systemd, which then starts a getty on it at each
	// boot, unless the getty's unit is masked.
	kernel, masked bool
}

func (m *machine) checkConsole(context.Context) []Finding {
	path := m.self.Console.Device
	if path == "" {
		return []Finding{fine("this host is configured without a serial console")}
	}
	p := port{name: path, err: isTerminal(path)}
	p.usedBy = slices.DeleteFunc(devusers.Users(path), isDaemon)
	name := filepath.Base(path)
	active, err := os.ReadFile("/sys/class/tty/console/active")
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return []Finding{notChecked("the kernel's consoles", err, "run it as root")}
	}
	p.kernel = !isAppliance() && slices.Contains(strings.Fields(string(active)), name)
	link, _ := os.Readlink("/etc/systemd/system/serial-getty@" + name + ".service") // no link means not masked
	p.masked = link == "/dev/null"
	return evaluateConsole(p)
}

// isDaemon reports whether the process is `bumpless run`, or the process that serves an appliance's console.
func isDaemon(p devusers.Process) bool {
	return len(p.Words) > 1 && filepath.Base(p.Words[0]) == "bumpless" &&
		(p.Words[1] == "run" || p.Words[1] == "machine")
}

// isTerminal returns an error if the device cannot be opened as a terminal. O_NONBLOCK keeps the open from waiting for
// a carrier.
func isTerminal(path string) error {
	fd, err := unix.Open(path, unix.O_RDWR|unix.O_NOCTTY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	_, err = unix.IoctlGetTermios(fd, unix.TCGETS)
	return err
}

func evaluateConsole(p port) (found []Finding) {
	getty := "serial-getty@" + filepath.Base(p.name) + ".service"
	mask := remedy("`systemctl mask --now "+getty+"`", rebootHost)
	const why = "the operator's console receives only some of the keys, " +
		"and its output is mixed with the other program's"
	switch {
	case p.err != nil:
		return []Finding{{
			Severity: Warning,
			Summary:  fmt.Sprintf("serial port %s cannot be used: %v", p.name, p.err),
			Impact:   "the host cannot be reached at all if the network fails",
			Remedy:   "correct hosts[].console.device in the configuration, or enable the port in the firmware",
		}}
	case len(p.usedBy) > 0:
		found = append(found, Finding{
			Severity: Warning,
			Summary:  fmt.Sprintf("serial port %s is used by %v", p.name, p.usedBy[0]),
			Impact:   why,
			Remedy:   mask + ", or end that program",
		})
	case p.kernel && !p.masked:
		found = append(found, Finding{
			Severity: Warning,
			Summary: fmt.Sprintf("systemd starts a login prompt on %s at each boot, since the kernel uses that port",
				p.name),
			Impact: why,
			Remedy: mask,
		})
	}
	return ifNone(found, fine("serial port %s is free for the operator's console", p.name))
}
