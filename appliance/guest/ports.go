package guest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"

	"bumpless/appliance/guest/cards"
	"bumpless/appliance/passthrough"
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

// virtioNet does not offer VIRTIO_NET_F_GUEST_ANNOUNCE. With it QEMU frees the
// device's announcement timer when it loads a guest that must not announce itself yet
// (migration parameter announce-rounds 0), and the next reset of the device, by a
// reboot, a watchdog or a driver, uses that timer: SIGSEGV. The gateway has the guest
// announced on all ports after COMMIT by `announce-self`, which needs no feature of the device.
const virtioNet = "virtio-net-pci,guest_announce=off"

// firstTap is the descriptor of the first port's tap in QEMU (os/exec, Cmd.ExtraFiles).
const firstTap = 3

// ports that the guest has on this host.
func (s Spec) ports() (list []Port) {
	for _, p := range s.Ports {
		if p.Bridge != "" {
			list = append(list, p)
		}
	}
	return list
}

func portArguments(i int, p Port) []string {
	device := map[string]string{"": virtioNet, VirtioNet: virtioNet, E1000e: "e1000e"}[p.Model]
	if p.StandsIn != "" {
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
func (r *Runner) plugInAll(s Spec, copyDir string) (taps []*os.File, err error) {
	for i, p := range s.ports() {
		tap, err := r.plugIn(s.Name, p, portName(copyDir, i))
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
func assignCards(s Spec) error {
	for _, p := range s.ports() {
		if p.StandsIn == "" {
			continue
		}
		if err := passthrough.Assign(p.StandsIn, p.MAC, p.VLAN); err != nil {
			return err
		}
	}
	return nil
}

// releaseCards of a guest that has no copy here any more. The next one that gets them assigns them anew.
func releaseCards(s Spec) error {
	var problems error
	for _, p := range s.Ports {
		if p.StandsIn != "" {
			problems = errors.Join(problems, passthrough.Release(p.StandsIn))
		}
	}
	return problems
}

// PlugIn gives a copy that a move has brought this host's network cards, if it waits for any. QEMU does
// nothing else meanwhile, and a virtual function is reset with 100 ms of waiting.
func (r *Runner) PlugIn(ctx context.Context, guest string, epoch uint64) error {
	return cards.PlugIn(ctx, r.Dir(guest, epoch), r.DaemonSocket(guest, epoch))
}

func closeAll(files []*os.File) {
	for _, f := range files {
		f.Close()
	}
}

// portName is the interface of a copy's i-th port.
func portName(copyDir string, i int) string {
	if i == 0 {
		return tapName(copyDir)
	}
	return tapName(copyDir + "/" + strconv.Itoa(i))
}
