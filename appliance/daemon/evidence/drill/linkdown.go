package drill

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// LinkCommand is the subcommand that takes a network interface down for a number of seconds. It runs as a separate
// process, so the interface comes back even if the daemon dies.
const LinkCommand = "drill-link"

// maxLinkDown is the longest time in seconds for which an interface may be taken down.
const maxLinkDown = 60

// HoldLinkDown takes the named interface down for the given number of seconds. It closes out once the interface is
// down, or writes the error to out.
func HoldLinkDown(name, seconds string, out io.WriteCloser) error {
	signal.Ignore(syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	n, err := strconv.Atoi(seconds)
	if err == nil && (n < 1 || n > maxLinkDown) {
		err = fmt.Errorf("the duration of %d seconds is out of range: it must be 1 to %d", n, maxLinkDown)
	}
	if err == nil {
		err = setLink(name, false)
	}
	if err != nil {
		_, _ = fmt.Fprint(out, err) // fails only if the parent process has exited
		return err
	}
	out.Close()
	time.Sleep(time.Duration(n) * time.Second)
	for setLink(name, true) != nil {
		time.Sleep(time.Second)
	}
	return nil
}

// setLink sets an interface up or down, like `ip link set NAME up`.
func setLink(name string, up bool) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("switch interface %s: %w", name, err)
	}
	defer unix.Close(fd)
	r, err := unix.NewIfreq(name)
	if err == nil {
		err = unix.IoctlIfreq(fd, unix.SIOCGIFFLAGS, r)
	}
	if err == nil {
		flags := r.Uint16() &^ unix.IFF_UP
		if up {
			flags |= unix.IFF_UP
		}
		r.SetUint16(flags)
		err = unix.IoctlIfreq(fd, unix.SIOCSIFFLAGS, r)
	}
	if err != nil {
		return fmt.Errorf("switch interface %s: %w", name, err)
	}
	return nil
}

// TakeLinkDown starts a process that disables the interface with the given address for a number of seconds. It
// returns once the interface is down. binary is the path of this program.
func TakeLinkDown(binary, address string, seconds int) error {
	a, err := netip.ParseAddr(address)
	if err != nil {
		return fmt.Errorf("the host has no such LAN: %w", err)
	}
	if a.Unmap().Is6() {
		return fmt.Errorf("the LAN's address %s is an IPv6 address, which Linux removes when the interface goes "+
			"down: pull the cable instead", a)
	}
	name, err := interfaceOf(a)
	if err != nil {
		return err
	}
	cmd := exec.Command(binary, LinkCommand, name, strconv.Itoa(seconds))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	text, err := io.ReadAll(io.LimitReader(out, 4096))
	go func() { _ = cmd.Wait() }() // reap the process; any error has already arrived on its stdout
	if output := strings.TrimSpace(string(text)); output != "" {
		return errors.New(output)
	}
	return err
}

func interfaceOf(a netip.Addr) (string, error) {
	list, err := net.Interfaces()
	if err != nil {
		return "", err
	}
	for _, i := range list {
		addresses, err := i.Addrs()
		if err != nil {
			continue // the interface has just disappeared
		}
		for _, x := range addresses {
			if p, err := netip.ParsePrefix(x.String()); err == nil && p.Addr().Unmap() == a.Unmap() {
				return i.Name, nil
			}
		}
	}
	return "", fmt.Errorf("no interface has the address %s", a)
}

// LinkMain is the entry point of the LinkCommand subcommand. It returns the exit status.
func LinkMain(name, seconds string) int {
	if HoldLinkDown(name, seconds, os.Stdout) != nil {
		return 1
	}
	return 0
}
