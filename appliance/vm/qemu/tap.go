package qemu

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"bumpless/appliance/host/bridge"
	"bumpless/appliance/vm"
)

// plugIn creates the tap for a port and adds it to the port's bridge. If the bridge is unavailable and r.Unplugged is
// set, plugIn still succeeds, so that the guest is already running when the bridge appears.
func (r *Runner) plugIn(guest string, p vm.Port, name string) (*os.File, error) {
	tap, err := openTap(name)
	if err != nil || p.LinkDown {
		return tap, err
	}
	if err := bridge.JoinVLAN(p.Bridge, name, p.VLAN); err != nil {
		if r.Unplugged == nil {
			tap.Close()
			return nil, err
		}
		r.Unplugged(guest, err)
	}
	return tap, nil
}

// openTap creates a tap interface, which exists as long as any process has the returned file open
// (linux/Documentation/networking/tuntap.rst).
func openTap(name string) (*os.File, error) {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("create tap %s: /dev/net/tun: %w (is the module tun loaded?)", name, err)
	}
	tap := os.NewFile(uintptr(fd), name)
	request, err := unix.NewIfreq(name)
	if err == nil {
		request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	}
	if err != nil {
		tap.Close()
		return nil, fmt.Errorf("create tap %s: TUNSETIFF: %w", name, err)
	}
	return tap, nil
}
