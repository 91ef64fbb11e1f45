package config

import (
	"cmp"
)

// Values of Guest.WhenIsolated, which sets what happens to a guest when its host loses the quorum.
const (
	IsolatedRun  = "run"
	IsolatedStop = "stop"
)

// defaultIsolation returns the default of when_isolated for g. It is IsolatedRun if no other server could take
// the guest, because its partners occupy them or they run another hypervisor. Stopping such a guest gains nothing.
func (s Site) defaultIsolation(g Guest) string {
	same := func(hypervisor string) bool { // later guests do not have their defaults yet
		return cmp.Or(hypervisor, QEMUHypervisor) == cmp.Or(g.Hypervisor, QEMUHypervisor)
	}
	free := 0
	for _, h := range s.Hosts {
		if h.Role == Server && same(h.Hypervisor) {
			free++
		}
	}
	for _, p := range s.Guests {
		if g.RedundancyGroup != "" && p.RedundancyGroup == g.RedundancyGroup && p.Name != g.Name && same(p.Hypervisor) {
			free--
		}
	}
	if free <= 1 {
		return IsolatedRun
	}
	return IsolatedStop
}

// StopNeedlessly returns the partners of the new guest g that have when_isolated: stop, although no other server
// could take them once g runs.
func (s Site) StopNeedlessly(g Guest, others []Guest) (names []string) {
	s.Guests = append([]Guest{g}, others...)
	for _, p := range others {
		partner := g.RedundancyGroup != "" && p.RedundancyGroup == g.RedundancyGroup
		if partner && p.WhenIsolated == IsolatedStop && s.defaultIsolation(p) == IsolatedRun {
			names = append(names, p.Name)
		}
	}
	return names
}
