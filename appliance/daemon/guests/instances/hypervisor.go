package instances

import (
	"fmt"
	"log/slog"
	"net"

	"bumpless/appliance/config"
	"bumpless/appliance/host/cgroup"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/qemu"
	"bumpless/appliance/vm/xen"
)

// CheckHypervisor returns an error if this system runs Xen but is configured for QEMU. The daemon would otherwise
// miss the Xen domains and report the host as empty, and its guests would be started a second time elsewhere.
func CheckHypervisor(self config.Host) error {
	if self.Role == config.Server && self.Hypervisor != config.XenHypervisor && xen.IsDom0() {
		return fmt.Errorf("this system is dom0 of Xen, but host %s is configured to run %s: "+
			"set its hypervisor to xen, or boot without Xen", self.Name, self.Hypervisor)
	}
	return nil
}

// NewHypervisor returns the hypervisor of the named host. It has no guest definitions until it is passed to New.
func NewHypervisor(cfg *config.Live, host string, log *slog.Logger) vm.Hypervisor {
	s, self := cfg.Current(), cfg.Host(host)
	if self.Hypervisor == config.XenHypervisor {
		return &xen.Runner{Store: vm.Store{RunDir: s.RunDir}, Binary: xen.Program}
	}
	unplugged := func(guest string, err error) {
		log.Warn("a guest is started without the station bus; it will be connected when the bridge appears", "guest",
			guest, "error", err)
	}
	groups, _ := cgroup.Own() // `bumpless doctor` reports the error
	return &qemu.Runner{
		Store:     vm.Store{RunDir: s.RunDir},
		Binary:    s.QEMU.Binary,
		Groups:    groups,
		Unplugged: unplugged,
		Log:       log,
	}
}

// NewDestroyer returns the part of a hypervisor that lists and kills instances, for the process that holds the
// watchdog.
func NewDestroyer(hypervisor, runDir string) vm.Destroyer {
	if hypervisor == config.XenHypervisor {
		return &xen.Runner{Store: vm.Store{RunDir: runDir}, Binary: xen.Program, Outside: true}
	}
	return &qemu.Runner{Store: vm.Store{RunDir: runDir}}
}

// Screen opens a VNC connection to an instance. It returns fs.ErrNotExist if the instance has no display.
func (h *Host) Screen(name string, epoch uint64) (net.Conn, error) {
	q, ok := h.Hypervisor.(*qemu.Runner)
	if !ok {
		return nil, fmt.Errorf("guest %s runs under Xen, for which screen access is not supported yet", name)
	}
	return q.Screen(name, epoch)
}

// Serial returns the serial console of an instance.
func (h *Host) Serial(name string, epoch uint64) (*qemu.SerialLine, error) {
	q, ok := h.Hypervisor.(*qemu.Runner)
	if !ok {
		domain, _ := h.Hypervisor.Domain(name, epoch)
		return nil, fmt.Errorf("guest %s runs under Xen, for which console access is not supported yet: "+
			"run `xl console %s` on host %s", name, domain, h.Self)
	}
	return q.Serial(name, epoch), nil
}
