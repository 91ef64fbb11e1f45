package config

import (
	"cmp"
)

// What a guest does on a host that reaches no quorum; see Guest.WhenIsolated.
const (
	IsolatedRun  = "run"
	IsolatedStop = "stop"
)

// standardIsolation is run for a guest that no second server could take anyway: its
// partners hold the others, or those have another hypervisor. Stopping it would protect nothing.
func (s Site) standardIsolation(g Guest) string {
	same := func(hypervisor string) bool { // the defaults of guests behind this one are not set yet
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

// StopNeedlessly names those partners of a new guest that are stopped in isolation, although no
// other server could take them once the new guest runs.
func (s Site) StopNeedlessly(g Guest, others []Guest) (names []string) {
	s.Guests = append([]Guest{g}, others...)
	for _, p := range others {
		if g.RedundancyGroup != "" && p.RedundancyGroup == g.RedundancyGroup && p.WhenIsolated == IsolatedStop && s.standardIsolation(p) == IsolatedRun {
			names = append(names, p.Name)
		}
	}
	return names
}
