package moves

import (
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/host/lan"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
	"bumpless/migrate/gatewayapi"
)

// deltaCacheMiB returns the size of the cache that lets the migration process send only the changed parts of a page. It
// returns -1 for no cache, because the migration process treats 0 as its default size.
func (h *Host) deltaCacheMiB(name string) int {
	if m := h.Instances.Hypervisor.AllSpecs()[name].DeltaCacheMiB; m > 0 {
		return m
	}
	return -1
}

// snapshotsTimeoutS is how long a destination waits while the source sends the snapshots of one disk, in seconds.
const snapshotsTimeoutS = 24 * 3600

func (h *Host) destinationConfig(m replicated.Move) gatewayapi.DestinationConfig {
	disks := len(h.Instances.Hypervisor.AllSpecs()[m.Guest].LocalNodes())
	domain, interfaces := h.Instances.Hypervisor.Domain(m.Guest, m.Epoch)
	return gatewayapi.DestinationConfig{
		Move:            m.ID,
		Guest:           m.Guest,
		QMP:             h.Instances.Hypervisor.MoveSocket(m.Guest, m.Epoch),
		Domain:          domain,
		Interfaces:      interfaces,
		TLS:             h.TLS(),
		Peer:            m.From,
		Listen:          lan.WithPort(h.Config.Host(h.Self).Addresses(), 0),
		RAMBytes:        h.Instances.RAMBytes(m.Guest),
		TimeoutS:        h.Config.Current().Move.TimeoutS + 60 + disks*snapshotsTimeoutS,
		ResumeLatencyMs: h.Instances.ResumeLatencyMs(m.Guest),
		LocalDisks:      disks,
		DeltaCacheMiB:   h.deltaCacheMiB(m.Guest),
	}
}

// sourceConfig returns the configuration of the migration process on the source. here holds this host's capabilities.
// The instance's number (epoch) comes from the agent's action, because the cluster state may have changed since.
func (h *Host) sourceConfig(a agent.RunMove, here vm.Capabilities) gatewayapi.SourceConfig {
	m, move := a.Move, h.Config.Current().Move
	domain, _ := h.Instances.Hypervisor.Domain(m.Guest, a.Epoch)
	return gatewayapi.SourceConfig{
		Move:            m.ID,
		Guest:           m.Guest,
		QMP:             h.Instances.Hypervisor.MoveSocket(m.Guest, a.Epoch),
		Domain:          domain,
		RunDir:          string(h.moveDir(m.ID)),
		Policy:          move.Policy,
		TLS:             h.TLS(),
		Peer:            m.To,
		Addresses:       m.Addresses,
		LANs:            rpc.Limits(h.Config.Current().Links),
		RAMBytes:        h.Instances.RAMBytes(m.Guest),
		FixedMs:         h.FixedMs(m.Guest, here),
		DevicesMs:       here.DevicesMs(h.Instances.Hypervisor.AllSpecs()[m.Guest]),
		BudgetMs:        m.BudgetMs,
		MarginMs:        move.MarginMs,
		ResumeLatencyMs: move.ResumeLatencyMs,
		Connections:     move.Connections,
		TimeoutS:        move.TimeoutS,
		AskToStop:       true,
		CommitAgain:     domain == "",
		LocalDisks:      len(h.Instances.Hypervisor.AllSpecs()[m.Guest].LocalNodes()),
		WrittenDisks:    h.Instances.Hypervisor.AllSpecs()[m.Guest].WrittenDisks(),
		DeltaCacheMiB:   h.deltaCacheMiB(m.Guest),
	}
}
