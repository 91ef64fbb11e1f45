package qemu

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"bumpless/appliance/host/passthrough"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/qemu/nicfailover"
)

// virtioNet does not offer VIRTIO_NET_F_GUEST_ANNOUNCE. With it QEMU frees the
// device's announcement timer when it loads a guest that must not announce itself yet
// (migration parameter announce-rounds 0), and the next reset of the device, by a
// reboot, a watchdog or a driver, uses that timer: SIGSEGV. The gateway has the guest
// announced on all ports after COMMIT by `announce-self`, which needs no feature of the device.
const virtioNet = "virtio-net-pci,guest_announce=off"

// firstTap is the descriptor of the first port's tap in QEMU (os/exec, Cmd.ExtraFiles).
const firstTap = 3

func portArguments(i int, p vm.Port) []string {
	device := map[string]string{"": virtioNet, vm.VirtioNet: virtioNet, vm.E1000e: "e1000e"}[p.Model]
	if p.StandbyFor != "" {
		device += fmt.Sprintf(",failover=on,id=standin%d", i)
	}
	tap := fmt.Sprintf("tap,id=n%d,fd=%d", i, firstTap+i)
	if p.Vhost {
		tap += ",vhost=on"
	}
	// No boot from the network: a ROM of another size at the destination ends a move.
	return []string{"-netdev", tap, "-device", fmt.Sprintf("%s,netdev=n%d,romfile=,mac=%s", device, i, p.MAC)}
}

// plugInAll gives a copy its taps, in the order of its ports.
func (r *Runner) plugInAll(s vm.Spec, copyDir string) (taps []*os.File, err error) {
	for i, p := range s.AllPorts() {
		tap, err := r.plugIn(s.Name, p, vm.PortTap(copyDir, i))
		if err != nil {
			closeAll(taps)
			return nil, err
		}
		taps = append(taps, tap)
	}
	return taps, nil
}

// assignCards gives the cards that ports stand in for the ports' MACs, by which a guest's system knows
// which two belong together, and their VLANs.
func assignCards(s vm.Spec) error {
	for _, p := range s.AllPorts() {
		if p.StandbyFor == "" {
			continue
		}
		if err := passthrough.Assign(p.StandbyFor, p.MAC, p.VLAN); err != nil {
			return err
		}
	}
	return nil
}

// releaseCards of a guest that has no copy here any more. The next one that gets them assigns them anew.
func releaseCards(s vm.Spec) error {
	var problems error
	for _, p := range s.Ports {
		if p.StandbyFor != "" {
			problems = errors.Join(problems, passthrough.Release(p.StandbyFor))
		}
	}
	return problems
}

// PlugIn gives a copy that a move has brought this host's network cards, if it waits for any. QEMU does
// nothing else meanwhile, and a virtual function is reset with 100 ms of waiting.
func (r *Runner) PlugIn(ctx context.Context, guest string, epoch uint64) error {
	return nicfailover.PlugIn(ctx, r.Dir(guest, epoch), r.DaemonSocket(guest, epoch))
}

func closeAll(files []*os.File) {
	for _, f := range files {
		f.Close()
	}
}

// standbyPort returns the index of the standby port for the PCI device at address, or -1 if there is none.
func standbyPort(s vm.Spec, address string) int {
	return slices.IndexFunc(s.AllPorts(), func(p vm.Port) bool { return p.StandbyFor == address })
}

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
