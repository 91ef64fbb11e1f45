package qemu

import (
	"fmt"
	"os"
	"slices"

	"bumpless/appliance/config"
	"bumpless/appliance/vm"
)

// virtioNet is the virtio network device, with VIRTIO_NET_F_GUEST_ANNOUNCE disabled to avoid a QEMU crash. With that
// feature, QEMU frees the device's announcement timer when it loads a guest with announce-rounds 0. The next device
// reset, by a reboot, a watchdog or a driver, uses the freed timer and causes SIGSEGV. After a move, the migrator
// announces the guest's new location to the switches with QEMU's `announce-self`, which does not need the
// feature.
//
// The device has no VLAN filter (ctrl_vlan). The filter would drop priority-tagged GOOSE and Sampled Values, unless the
// guest registers VLAN 0. QEMU 10.0.2 passes such frames by mistake, and later point releases drop them.
const virtioNet = "virtio-net-pci,guest_announce=off,ctrl_vlan=off"

// firstTap is the file descriptor number of the first port's tap in the QEMU process (os/exec, Cmd.ExtraFiles).
const firstTap = 3

func portArguments(i int, p vm.Port) []string {
	device := map[string]string{"": virtioNet, config.ModelVirtio: virtioNet, config.ModelE1000e: "e1000e"}[p.Model]
	device += addressOption(p.Address)
	tap := fmt.Sprintf("tap,id=n%d,fd=%d", i, firstTap+i)
	if p.Vhost {
		tap += ",vhost=on"
	}
	// Disable the network boot ROM, because a move fails if the destination's ROM has a different size.
	return []string{"-netdev", tap, "-device", fmt.Sprintf("%s,netdev=n%d,romfile=,mac=%s", device, i, p.MAC)}
}

// plugInAll creates one tap for each port of an instance, and returns the taps indexed like the ports.
func (r *Runner) plugInAll(s vm.Spec, instanceDir string) (taps []*os.File, err error) {
	for i, p := range s.AllPorts() {
		tap, err := r.plugIn(s.Name, p, vm.PortTap(instanceDir, i))
		if err != nil {
			closeAll(taps)
			return nil, err
		}
		taps = append(taps, tap)
	}
	return taps, nil
}

func closeAll(files []*os.File) {
	for _, f := range files {
		f.Close()
	}
}

// withAvailableVhost returns s with vhost disabled if this host lacks vhost-net. A slower port is better than a
// failover that fails.
func (r *Runner) withAvailableVhost(s vm.Spec) vm.Spec {
	if err := vm.LacksVhost(s); err != nil {
		r.warn(s.Name, "the guest is started without vhost-net", err)
		s.Ports = slices.Clone(s.Ports)
		for i := range s.Ports {
			s.Ports[i].Vhost = false
		}
	}
	return s
}
