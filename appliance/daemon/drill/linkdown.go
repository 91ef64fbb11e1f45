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

// LinkVerb of the program, followed by an interface and seconds: the process that takes the
// interface down and brings it up again. It is not the daemon, which may die meanwhile.
const LinkVerb = "drill-link"

// maxLinkDown bounds it, in seconds.
const maxLinkDown = 60

// HoldLinkDown is that process. It closes out when the interface is down, or writes why not.
func HoldLinkDown(name, seconds string, out io.WriteCloser) error {
	signal.Ignore(syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	n, err := strconv.Atoi(seconds)
	if err == nil && (n < 1 || n > maxLinkDown) {
		err = fmt.Errorf("%d seconds, want 1 to %d", n, maxLinkDown)
	}
	if err == nil {
		err = setLink(name, false)
	}
	if err != nil {
		_, _ = fmt.Fprint(out, err) // whoever asked has gone
		return err
	}
	out.Close()
	time.Sleep(time.Duration(n) * time.Second)
	for setLink(name, true) != nil {
		time.Sleep(time.Second)
	}
	return nil
}

// setLink as `ip link set NAME up` does.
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

// TakeLinkDown has the interface with that address down for so many seconds, and returns
// when it is. binary is this program.
func TakeLinkDown(binary, address string, seconds int) error {
	a, err := netip.ParseAddr(address)
	if err != nil {
		return fmt.Errorf("the host has no such LAN: %w", err)
	}
	if a.Unmap().Is6() {
		return fmt.Errorf("the LAN's address %s is an IPv6 one, which Linux takes from an interface that goes down: pull the cable instead", a)
	}
	name, err := interfaceOf(a)
	if err != nil {
		return err
	}
	cmd := exec.Command(binary, LinkVerb, name, strconv.Itoa(seconds))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	text, err := io.ReadAll(io.LimitReader(out, 4096))
	go func() { _ = cmd.Wait() }() // it has said what there is to say
	if said := strings.TrimSpace(string(text)); said != "" {
		return errors.New(said)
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
			continue // it has just gone
		}
		for _, x := range addresses {
			if p, err := netip.ParsePrefix(x.String()); err == nil && p.Addr().Unmap() == a.Unmap() {
				return i.Name, nil
			}
		}
	}
	return "", fmt.Errorf("no interface has the address %s", a)
}

// LinkMain is the process of LinkVerb.
func LinkMain(name, seconds string) int {
	if HoldLinkDown(name, seconds, os.Stdout) != nil {
		return 1
	}
	return 0
}
