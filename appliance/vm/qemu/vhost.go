package qemu

import (
	"slices"

	"bumpless/appliance/vm"
)

// withVhostOfHost leaves vhost out where the host has none: a slower port is better than a guest
// that is not taken over.
func (r *Runner) withVhostOfHost(s vm.Spec) vm.Spec {
	if err := vm.LacksVhost(s); err != nil {
		r.warn(s.Name, "the guest is started without vhost-net", err)
		s.Ports = slices.Clone(s.Ports)
		for i := range s.Ports {
			s.Ports[i].Vhost = false
		}
	}
	return s
}
