package vm

import (
	"fmt"
	"os"
	"slices"
)

// vhostNet is the device by which QEMU gives a port's queues to the kernel. Tests name another one.
var VhostNet = "/dev/vhost-net"

// lacksVhost says why this host cannot give the guest's ports vhost-net; nil where it can, or where
// none wants it. To open the device loads its module.
func LacksVhost(s Spec) error {
	if !slices.ContainsFunc(s.Ports, func(p Port) bool { return p.Vhost }) {
		return nil
	}
	device, err := os.OpenFile(VhostNet, os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("vhost: %w (`modprobe vhost_net` there, or leave the port's vhost out)", err)
	}
	return device.Close()
}
