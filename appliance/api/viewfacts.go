package api

import (
	"cmp"
	"slices"

	"bumpless/ha/plan"
	"bumpless/watchdog/health"
)

// This file derives facts from a View, so that all front ends derive them in the same way.

// AlarmStates lists the results of Alarm.State. Add states only at the end, because the MIB numbers them.
var AlarmStates = []string{"new", "acknowledged", "shelved", "hidden"}

// State returns how the alarm is presented: hidden, shelved, acknowledged or new.
func (a Alarm) State() string {
	switch {
	case a.Shelved != nil:
		return "shelved"
	case a.HiddenBy != "":
		return "hidden"
	case a.Acknowledged != nil:
		return "acknowledged"
	}
	return "new"
}

// ServiceStates lists the results of HostStatus.State. Add states only at the end, because the MIB numbers them.
var ServiceStates = []string{"in-service", "draining", "maintenance", "removed", "emptying", "asleep", "waking"}

// State returns the host's sleep state if it has one, and otherwise its service state. It is for display only.
func (h HostStatus) State() string { return cmp.Or(string(h.Sleep), string(h.Service)) }

// InMaintenance reports whether a user has taken the host out of service.
func (h HostStatus) InMaintenance() bool {
	return h.Sleep == "" && (h.Service == plan.Draining || h.Service == plan.Maintenance)
}

// Usable reports whether the guest could fail over to the replica.
func (r Replica) Usable() bool { return r.InSync && r.Flaw == "" }

// Reaches reports whether host is the answering host, or answers it over at least one LAN.
func (s Status) Reaches(host string) bool {
	return host == s.Host || slices.ContainsFunc(s.Paths, func(peer HostPaths) bool {
		return peer.Host == host && slices.ContainsFunc(peer.Paths, func(p PathStatus) bool { return p.Up })
	})
}

// LossOf returns what would happen if the server were lost now, or nil if host is not a server.
func (s Status) LossOf(host string) *plan.Loss {
	if i := slices.IndexFunc(s.IfLost, func(l plan.Loss) bool { return l.Host == host }); i >= 0 {
		return &s.IfLost[i]
	}
	return nil
}

// HealthOf returns the hardware report of a host. Its state is unknown if the host does not answer.
func (v View) HealthOf(host string) health.Report {
	if i := slices.IndexFunc(v.Health, func(h HostHealth) bool { return h.Host == host }); i >= 0 && v.Reaches(host) {
		return v.Health[i].Report
	}
	return health.Report{State: health.Unknown}
}
