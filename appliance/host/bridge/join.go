package bridge

import (
	"errors"
	"fmt"
	"net"

	"golang.org/x/sys/unix"

	"bumpless/iec61850/ether"
)

// Join adds an interface to the bridge. It brings the interface up even if that fails, so that the guest only loses
// frames and sees no device errors.
func Join(bridge, port string) error {
	if err := errors.Join(join(bridge, port), ether.Up(port)); err != nil {
		return fmt.Errorf("join %s to bridge %s: %w", port, bridge, err)
	}
	return nil
}

func join(bridge, port string) error {
	ifc, err := net.InterfaceByName(port)
	if err != nil {
		return err
	}
	control, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(control)
	request, err := unix.NewIfreq(bridge)
	if err != nil {
		return err
	}
	request.SetUint32(uint32(ifc.Index))
	return unix.IoctlIfreq(control, unix.SIOCBRADDIF, request)
}
