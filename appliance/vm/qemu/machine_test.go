package qemu

import (
	"strings"
	"testing"

	"bumpless/appliance/vm"
)

// vm.PortName assumes that exactly one device precedes the ports on the PCI bus.
func TestOneDevicePrecedesThePorts(t *testing.T) {
	words, err := arguments(vm.Spec{Name: "g", MemoryMiB: 64, VCPUs: 1, Machine: "pc-q35-10.0", Accel: "tcg",
		CPU: "max", Kernel: "k", Initrd: "i", Display: true, Agent: true,
		Ports: []vm.Port{{MAC: "52:54:00:00:00:01", Bridge: "br0"}}, Heartbeat: true}, "/run/g", false)
	if err != nil {
		t.Fatal(err)
	}
	var devices []string
	for i, word := range words {
		if word == "-device" {
			name, _, _ := strings.Cut(words[i+1], ",")
			devices = append(devices, name)
		}
	}
	if len(devices) < 2 || devices[0] != "virtio-rng-pci" || devices[1] != "virtio-net-pci" {
		t.Errorf("devices by PCI slot = %q; want virtio-rng-pci, then the port", devices)
	}
}
