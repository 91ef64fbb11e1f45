package guest

import (
	"fmt"
	"os"
	"slices"
)

// vhostNet is the device by which QEMU gives a port's queues to the kernel. Tests name another one.
var vhostNet = "/dev/vhost-net"

// lacksVhost says why this host cannot give the guest's ports vhost-net; nil where it can, or where
// none wants it. To open the device loads its module.
func lacksVhost(s Spec) error {
	if !slices.ContainsFunc(s.Ports, func(p Port) bool { return p.Vhost }) {
		return nil
	}
	device, err := os.OpenFile(vhostNet, os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("vhost: %w (`modprobe vhost_net` there, or leave the port's vhost out)", err)
	}
	return device.Close()
}

// withVhostOfHost leaves vhost out where the host has none: a slower port is better than a guest
// that is not taken over.
func (r *Runner) withVhostOfHost(s Spec) Spec {
	if err := lacksVhost(s); err != nil {
		r.warn(s.Name, "the guest is started without vhost-net", err)
		s.Ports = slices.Clone(s.Ports)
		for i := range s.Ports {
			s.Ports[i].Vhost = false
		}
	}
	return s
}
