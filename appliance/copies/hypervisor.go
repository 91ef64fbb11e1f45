package copies

import (
	"context"
	"fmt"
	"log/slog"
	"net"

	"bumpless/appliance/config"
	"bumpless/appliance/guest"
	"bumpless/appliance/guest/pointrelease"
	"bumpless/appliance/guest/xen"
	"bumpless/appliance/limits"
)

// Hypervisor runs the copies of guests on this host: QEMU in package guest, Xen in guest/xen.
type Hypervisor interface {
	// Find lists the copies that live. What cannot be looked at is an error: it may be a copy.
	Find() ([]guest.Copy, error)
	// Look says in which state one of them is.
	Look(context.Context, guest.Copy) guest.State
	// Start creates a copy. After an error none is left that runs, or will.
	Start(ctx context.Context, guest string, epoch uint64, incoming bool) error
	// Kill ends the copies up to an epoch, and returns when they are gone.
	Kill(ctx context.Context, guest string, upTo uint64) (said string, err error)
	// ShutDown asks the guest's system to; Pause halts its vCPUs; Continue lets a paused copy run on.
	ShutDown(ctx context.Context, guest string, epoch uint64) error
	Pause(ctx context.Context, guest string, epoch uint64) error
	Continue(ctx context.Context, guest string, epoch uint64) error
	// PlugIn gives a copy that a move has brought, and that runs, this host's network cards.
	PlugIn(ctx context.Context, guest string, epoch uint64) error
	// Probe says what this host can take, Missing what it lacks for a guest.
	Probe(context.Context) (guest.Capabilities, error)
	Missing(guest.Spec) (list []string, hasDisks bool)

	// Domain of a copy under Xen: its name, and those of its interfaces; "" under QEMU.
	Domain(guest string, epoch uint64) (name string, interfaces []string)

	// The rest is guest.Store's.
	Spec(guest string) (guest.Spec, bool)
	AllSpecs() map[string]guest.Spec
	SetSpecs(map[string]guest.Spec)
	MarkRan(guest string, epoch uint64) error
	MarkIsolation(guest string, epoch uint64, run bool) error
	Tap(guest string, epoch uint64, port int) string
	MoveSocket(guest string, epoch uint64) string
	HeartbeatSocket(guest string, epoch uint64) string
	DaemonSocket(guest string, epoch uint64) string
	AgentSocket(guest string, epoch uint64) string
	ReplicaSocket(guest string, epoch uint64, node string) string
}

// CheckHypervisor refuses a site file that is wrong about this system: a daemon that looked for
// QEMU's guests on a host full of Xen's domains would report it empty, and have them started elsewhere.
func CheckHypervisor(self config.Host) error {
	if self.Role == config.Server && self.Hypervisor != config.XenHypervisor && xen.IsDom0() {
		return fmt.Errorf("this system is dom0 of Xen, and the site file says that host %s runs %s: set its hypervisor to xen, or boot without Xen", self.Name, self.Hypervisor)
	}
	return nil
}

// NewHypervisor is this host's, with the guests of the site file. Those of the log come by
// Host.FollowDefinitions. log is told what a guest is started without.
func NewHypervisor(s config.Site, self config.Host, log *slog.Logger) Hypervisor {
	specs := map[string]guest.Spec{}
	for _, g := range s.Guests {
		specs[g.Name] = SpecOf(s, self, g)
	}
	if self.Hypervisor == config.XenHypervisor {
		return &xen.Runner{Store: guest.Store{RunDir: s.RunDir, Specs: specs}, Binary: xen.Program}
	}
	unplugged := func(guest string, err error) {
		log.Warn("a guest is started without the station bus: it is joined when the bridge is there", "guest", guest, "error", err)
	}
	groups, _ := limits.Own() // `bumpless doctor` says why there are none
	return &guest.Runner{Store: guest.Store{RunDir: s.RunDir, Specs: specs}, Binary: s.QEMU.Binary, Tested: pointrelease.FileIn(s.StateDir), Groups: groups, Unplugged: unplugged, Log: log}
}

// Screen of a copy, by VNC. The error is fs.ErrNotExist for one that has none.
func (h *Host) Screen(name string, epoch uint64) (net.Conn, error) {
	q, ok := h.Hypervisor.(*guest.Runner)
	if !ok {
		return nil, fmt.Errorf("guest %s runs under Xen, whose screens are not shown yet", name)
	}
	return q.Screen(name, epoch)
}

// Serial line of a copy.
func (h *Host) Serial(name string, epoch uint64) (*guest.SerialLine, error) {
	q, ok := h.Hypervisor.(*guest.Runner)
	if !ok {
		domain, _ := h.Hypervisor.Domain(name, epoch)
		return nil, fmt.Errorf("guest %s runs under Xen, whose consoles are not read yet: say `xl console %s` on host %s", name, domain, h.Self.Name)
	}
	return q.Serial(name, epoch), nil
}
