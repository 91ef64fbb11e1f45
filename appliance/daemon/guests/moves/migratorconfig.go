package moves

import (
	"cmp"
	"path/filepath"

	"bumpless/appliance/api/rpc"
	"bumpless/appliance/host/lan"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/firmware"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
	"bumpless/migrate/migratorapi"
)

// deltaCacheMiB returns the size of the cache that lets the migrator send only the changed parts of a page. It
// returns -1 for no cache, because the migrator treats 0 as its default size.
func (h *Host) deltaCacheMiB(m replicated.Move, here vm.Capabilities) int {
	specs := h.Instances.Hypervisor.AllSpecs()
	return cmp.Or(here.CacheMiB(specs[m.Guest], len(specs), m.Standby), -1)
}

// heldMiB returns the memory for the pages that a policy postpones, if it cannot read them from the guest's memory
// later. The migrator may use twice as much while the guest is stopped.
func (h *Host) heldMiB(guest string, here vm.Capabilities) int {
	specs := h.Instances.Hypervisor.AllSpecs()
	return min(max(here.SpareMiB(specs[guest], len(specs))/2, 16), migratorapi.DefaultHeldMiB)
}

// timeoutS returns the time limit of a move of the guest, in seconds.
func (h *Host) timeoutS(guest string) int {
	return h.Config.Current().Move.TimeoutSFor(h.Instances.Hypervisor.AllSpecs()[guest].MemoryMiB)
}

func (h *Host) destinationConfig(m replicated.Move, here vm.Capabilities) migratorapi.DestinationConfig {
	disks := len(h.Instances.Hypervisor.AllSpecs()[m.Guest].LocalNodes())
	domain, interfaces := h.Instances.Hypervisor.Domain(m.Guest, m.Epoch)
	return migratorapi.DestinationConfig{
		Move:            m.ID,
		Guest:           m.Guest,
		QMP:             h.Instances.Hypervisor.MoveSocket(m.Guest, m.Epoch),
		Domain:          domain,
		Interfaces:      interfaces,
		TLS:             h.TLS(),
		Peer:            m.From,
		Listen:          lan.WithPort(h.Config.Host(h.Self).Addresses(), 0),
		RAMBytes:        h.Instances.RAMBytes(m.Guest),
		TimeoutS:        h.timeoutS(m.Guest) + 60,
		ResumeLatencyMs: h.Instances.ResumeLatencyMs(m.Guest),
		LocalDisks:      disks,
		DeltaCacheMiB:   h.deltaCacheMiB(m, here),
	}
}

// sourceConfig returns the configuration of the migrator on the source. The capabilities are those of this
// host. The instance's number (epoch) comes from the agent's action, because the cluster state may have changed since.
func (h *Host) sourceConfig(a agent.RunMove, capabilities vm.Capabilities) migratorapi.SourceConfig {
	m, move := a.Move, h.Config.Current().Move
	domain, _ := h.Instances.Hypervisor.Domain(m.Guest, a.Epoch)
	return migratorapi.SourceConfig{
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
		ShareDir:        filepath.Join(h.Config.Current().RunDir, "lan-shares"),
		RAMBytes:        h.Instances.RAMBytes(m.Guest),
		FixedMs:         h.FixedMs(m.Guest, capabilities),
		DevicesMs:       capabilities.DevicesMs(h.Instances.Hypervisor.AllSpecs()[m.Guest]),
		BudgetMs:        m.BudgetMs,
		MarginMs:        move.MarginMs,
		ResumeLatencyMs: move.ResumeLatencyMs,
		Connections:     2, // one for each LAN
		TimeoutS:        h.timeoutS(m.Guest),
		AskToStop:       true,
		CommitAgain:     domain == "",
		LocalDisks:      len(h.Instances.Hypervisor.AllSpecs()[m.Guest].LocalNodes()),
		WrittenDisks:    h.Instances.Hypervisor.AllSpecs()[m.Guest].WrittenDisks(),
		Flash:           flashOf(h.Instances.Hypervisor.AllSpecs()[m.Guest]),
		DeltaCacheMiB:   h.deltaCacheMiB(m, capabilities),
		HeldMiB:         h.heldMiB(m.Guest, capabilities),
	}
}

// flashOf returns the flash memory that holds the guest's UEFI variables, if it has any.
func flashOf(s vm.Spec) migratorapi.Flash {
	if !s.Firmware.IsUEFI() {
		return migratorapi.Flash{}
	}
	return migratorapi.Flash{Block: firmware.VariablesBlock, File: filepath.Join(s.StateDir, firmware.VariablesFile)}
}
