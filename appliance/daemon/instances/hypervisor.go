package instances

import (
	"fmt"
	"log/slog"
	"net"

	"bumpless/appliance/config"
	"bumpless/appliance/host/cgroup"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/compat"
	"bumpless/appliance/vm/qemu"
	"bumpless/appliance/vm/xen"
)

// CheckHypervisor refuses a site file that is wrong about this system: a daemon that looked for
// QEMU's guests on a host full of Xen's domains would report it empty, and have them started elsewhere.
func CheckHypervisor(self config.Host) error {
	if self.Role == config.Server && self.Hypervisor != config.XenHypervisor && xen.IsDom0() {
		return fmt.Errorf("this system is dom0 of Xen, and the site file says that host %s runs %s: set its hypervisor to xen, or boot without Xen", self.Name, self.Hypervisor)
	}
	return nil
}

// NewHypervisor returns the hypervisor of the named host. It knows no guests until a Host is made of it.
func NewHypervisor(cfg *config.Live, host string, log *slog.Logger) vm.Hypervisor {
	s, self := cfg.Current(), cfg.Host(host)
	if self.Hypervisor == config.XenHypervisor {
		return &xen.Runner{Store: vm.Store{RunDir: s.RunDir}, Binary: xen.Program}
	}
	unplugged := func(guest string, err error) {
		log.Warn("a guest is started without the station bus: it is joined when the bridge is there", "guest", guest, "error", err)
	}
	groups, _ := cgroup.Own() // `bumpless doctor` says why there are none
	return &qemu.Runner{Store: vm.Store{RunDir: s.RunDir}, Binary: s.QEMU.Binary, Tested: compat.FileIn(s.StateDir), Groups: groups, Unplugged: unplugged, Log: log}
}

// Screen of a copy, by VNC. The error is fs.ErrNotExist for one that has none.
func (h *Host) Screen(name string, epoch uint64) (net.Conn, error) {
	q, ok := h.Hypervisor.(*qemu.Runner)
	if !ok {
		return nil, fmt.Errorf("guest %s runs under Xen, whose screens are not shown yet", name)
	}
	return q.Screen(name, epoch)
}

// Serial line of a copy.
func (h *Host) Serial(name string, epoch uint64) (*qemu.SerialLine, error) {
	q, ok := h.Hypervisor.(*qemu.Runner)
	if !ok {
		domain, _ := h.Hypervisor.Domain(name, epoch)
		return nil, fmt.Errorf("guest %s runs under Xen, whose consoles are not read yet: say `xl console %s` on host %s", name, domain, h.Self)
	}
	return q.Serial(name, epoch), nil
}
