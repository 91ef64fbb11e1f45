package instances

import (
	"context"
	"log/slog"
	"sync"

	"bumpless/appliance/api/rpc"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster/loop"
	"bumpless/appliance/daemon/guests/firmwarestate"
	"bumpless/appliance/daemon/service"
	"bumpless/appliance/host/bridge"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
	"bumpless/iec61850/ether"
	"bumpless/migrate/memory"
)

// Deps are the dependencies of a Host.
type Deps struct {
	Log        *slog.Logger
	Loop       *loop.Loop
	Config     *config.Live
	Self       string // name of this host
	Hypervisor vm.Hypervisor
	// MayStart returns an error if this host must not start any guest now.
	MayStart func(context.Context) error
	// OpenDisks checks the guest's disks before an instance starts. claim is nil except for a start without a quorum.
	// done must be called when the start has ended.
	OpenDisks func(ctx context.Context, spec vm.Spec, claim *agent.Claim, incoming bool) (done func(), err error)
	// ResumeLatencyMs returns the part of the guest's blackout budget that is reserved for the time from its resume on
	// this host to its first frame.
	ResumeLatencyMs func(guest string) int
	// Firmware keeps the UEFI variables and the TPM state of the guests.
	Firmware *firmwarestate.Keeper
	// Peer returns the API client for another host's daemon.
	Peer func(host string) *rpc.Client
	// Submit submits a Raft command in this host's name.
	Submit func(context.Context, replicated.Command) error
}

// Host runs the instances of guests on this host.
type Host struct {
	Deps
	observing sync.Mutex
	started   startedWith
	failed    failedStarts
	// unfiltered passes new instances to FilterPorts.
	unfiltered chan agent.Observed
	// Seeds holds the memory of instances that have just ended. It counts as free, and a start releases it if necessary.
	Seeds memory.Seeds
}

// New returns a Host, and passes the current configuration to its hypervisor. It panics if a dependency is missing.
func New(d Deps) *Host {
	h := &Host{Deps: service.Require(d), unfiltered: make(chan agent.Observed, 64)}
	h.loadSettings()
	h.FollowConfig()
	return h
}

// Processes returns the process of each running instance on this host, by guest name.
func (h *Host) Processes() map[string]vm.GuestProcess {
	list := map[string]vm.GuestProcess{}
	for _, c := range h.Loop.Summary().Instances {
		if c.Status == agent.Running {
			list[c.Guest] = vm.GuestProcess{PID: c.PID, Tap: h.Hypervisor.Tap(c.Guest, c.Epoch, 0)}
		}
	}
	return list
}

// OnBridge returns the guest ports that belong on the named bridge, including the ports of instances that are waiting
// for an incoming move. Under Xen it omits instances that are not running, because xl attaches their ports itself
// and fails if they are already attached.
func (h *Host) OnBridge(name string) (list []bridge.Guest) {
	for _, c := range h.Loop.Summary().Instances {
		if domain, _ := h.Hypervisor.Domain(c.Guest, c.Epoch); domain != "" && c.Status != agent.Running {
			continue
		}
		spec, _ := h.Hypervisor.Spec(c.Guest) // a guest that was removed from the site has no ports
		for i, p := range spec.Ports {
			address, err := ether.ParseAddr(p.MAC)
			if err == nil && p.Bridge == name && !p.LinkDown {
				list = append(list, bridge.Guest{
					Name:    c.Guest,
					Tap:     h.Hypervisor.Tap(c.Guest, c.Epoch, i),
					Address: address,
					VLAN:    p.VLAN,
					Running: c.Status == agent.Running,
				})
			}
		}
	}
	return list
}

// BusAddresses returns the addresses by which the guest's instances are recognised on the station bus.
func (h *Host) BusAddresses(guest string) []ether.Addr {
	site := h.Config.Current()
	for _, g := range site.Instances() {
		if g.Name == guest {
			return site.BusAddresses(g)
		}
	}
	return nil
}
