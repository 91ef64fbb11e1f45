package instances

import (
	"context"
	"log/slog"
	"sync"

	"bumpless/appliance/api/rpc"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/loop"
	"bumpless/appliance/daemon/service"
	"bumpless/appliance/host/bridge"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
	"bumpless/iec61850/ether"
)

// Deps are the dependencies of a Host.
type Deps struct {
	Log        *slog.Logger
	Loop       *loop.Loop
	Config     *config.Live
	Self       string // name of this host
	Hypervisor vm.Hypervisor
	// MayStart says why this host may start no guest now, or nil.
	MayStart func(context.Context) error
	// ReleaseDisks ends what writes to this host's second copy of the guest's disks.
	ReleaseDisks func(guest string) error
	// ResumeLatencyMs of a guest's budget are kept for its resume here.
	ResumeLatencyMs func(guest string) int
	// Say enters this host's own word into the log; key names it for as long as it is under way.
	Say func(ctx context.Context, key string, c replicated.Command)
	// PartnersNotReady says, for each of the guests, which partner is not proved able to trip.
	PartnersNotReady func(ctx context.Context, guests []string) map[string]string
	// Peer is the client of another host's daemon.
	Peer func(host string) *rpc.Client
}

// Host runs the instances of guests on this host.
type Host struct {
	Deps
	observing sync.Mutex
	started   startedWith
	failed    failedStarts
}

// New returns a Host, and passes the current configuration to its hypervisor. It panics if a dependency is missing.
func New(d Deps) *Host {
	h := &Host{Deps: service.Require(d)}
	h.loadSettings()
	h.FollowConfig()
	return h
}

// Processes of the copies that run here, by guest.
func (h *Host) Processes() map[string]vm.GuestProcess {
	list := map[string]vm.GuestProcess{}
	for _, c := range h.Loop.View().Instances {
		if c.Status == agent.Running {
			list[c.Guest] = vm.GuestProcess{PID: c.PID, Tap: h.Hypervisor.Tap(c.Guest, c.Epoch, 0)}
		}
	}
	return list
}

// OnBridge are the ports of copies that belong on a bridge. A copy that waits for a move has its
// interfaces, too; under Xen its xl is about to join them, and fails if somebody else has.
func (h *Host) OnBridge(name string) (list []bridge.Guest) {
	for _, c := range h.Loop.View().Instances {
		if domain, _ := h.Hypervisor.Domain(c.Guest, c.Epoch); domain != "" && c.Status != agent.Running {
			continue
		}
		spec, _ := h.Hypervisor.Spec(c.Guest) // without ports: no guest of this site any more
		for i, p := range spec.Ports {
			address, err := ether.ParseAddr(p.MAC)
			if err == nil && p.Bridge == name {
				list = append(list, bridge.Guest{Name: c.Guest, Tap: h.Hypervisor.Tap(c.Guest, c.Epoch, i), Address: address, VLAN: p.VLAN, Running: c.Status == agent.Running})
			}
		}
	}
	return list
}

// BusMAC is the address of the guest's first port on the station bus; "" when it has none.
func (h *Host) BusMAC(guest string) string {
	spec, _ := h.Hypervisor.Spec(guest)
	for _, p := range spec.Ports {
		if p.Bridge == h.Config.Host(h.Self).BusBridge {
			return p.MAC
		}
	}
	return ""
}
