package moves

import (
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/host/lan"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
	"bumpless/migrate/gatewayapi"
)

// deltaCacheMiB as the gateways want it, to which 0 is their own default.
func (h *Host) deltaCacheMiB(name string) int {
	if m := h.Copies.Hypervisor.AllSpecs()[name].DeltaCacheMiB; m > 0 {
		return m
	}
	return -1
}

func (h *Host) destinationConfig(m replicated.Move) gatewayapi.DestinationConfig {
	domain, interfaces := h.Copies.Hypervisor.Domain(m.Guest, m.Epoch)
	return gatewayapi.DestinationConfig{Move: m.ID, Guest: m.Guest, QMP: h.Copies.Hypervisor.MoveSocket(m.Guest, m.Epoch), Domain: domain, Interfaces: interfaces, TLS: h.TLS(),
		Peer: m.From, Listen: lan.WithPort(h.Config.Host(h.Self).Addresses(), 0), RAMBytes: h.Copies.RAMBytes(m.Guest), TimeoutS: h.Config.Current().Move.TimeoutS + 60,
		ResumeLatencyMs: h.Copies.ResumeLatencyMs(m.Guest),
		LocalDisks:      h.Copies.Hypervisor.AllSpecs()[m.Guest].LocalNodes(), DeltaCacheMiB: h.deltaCacheMiB(m.Guest)}
}

// sourceConfig takes the copy's epoch from the order: the log may have gone on
// since. here is what this host can.
func (h *Host) sourceConfig(a agent.RunMove, here vm.Capabilities) gatewayapi.SourceConfig {
	m, move := a.Move, h.Config.Current().Move
	domain, _ := h.Copies.Hypervisor.Domain(m.Guest, a.Epoch)
	return gatewayapi.SourceConfig{Move: m.ID, Guest: m.Guest, QMP: h.Copies.Hypervisor.MoveSocket(m.Guest, a.Epoch), Domain: domain, RunDir: string(h.moveDir(m.ID)),
		Policy: move.Policy, TLS: h.TLS(), Peer: m.To, Addresses: m.Addresses, LANs: rpc.Limits(h.Config.Current().Links), RAMBytes: h.Copies.RAMBytes(m.Guest),
		FixedMs: h.FixedMs(m.Guest, here), DevicesMs: here.DevicesMs(h.Copies.Hypervisor.AllSpecs()[m.Guest]), BudgetMs: m.BudgetMs, MarginMs: move.MarginMs, ResumeLatencyMs: move.ResumeLatencyMs, Connections: move.Connections, TimeoutS: move.TimeoutS, AskToStop: true, CommitAgain: domain == "",
		LocalDisks: h.Copies.Hypervisor.AllSpecs()[m.Guest].LocalNodes(), WrittenDisks: h.Copies.Hypervisor.AllSpecs()[m.Guest].WrittenDisks(), DeltaCacheMiB: h.deltaCacheMiB(m.Guest)}
}
