package vm

import (
	"strconv"
)

// Port of a guest: a network card on a bridge of the host.
type Port struct {
	MAC    string
	Bridge string // "" in a test: the guest has no such port
	VLAN   int    // its only one, without a tag for the guest; 0: whatever the bridge passes
	Model  string // VirtioNet, or E1000e for a system without virtio drivers
	Vhost  bool   // the kernel carries the frames of a VirtioNet, and not QEMU
	// StandsIn is the PCI address of the device that this port takes the place of while the guest
	// moves: QEMU's net_failover. "" for none.
	StandsIn string
}

// Models of network cards.
const (
	VirtioNet = "virtio"
	E1000e    = "e1000e"
)

// ports that the guest has on this host.
func (s Spec) AllPorts() (list []Port) {
	for _, p := range s.Ports {
		if p.Bridge != "" {
			list = append(list, p)
		}
	}
	return list
}

// portTap is the interface of a copy's i-th port.
func PortTap(copyDir string, i int) string {
	if i == 0 {
		return TapName(copyDir)
	}
	return TapName(copyDir + "/" + strconv.Itoa(i))
}
