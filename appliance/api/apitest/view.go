package apitest

import (
	"slices"

	"bumpless/appliance/api"
	"bumpless/ha/plan"
	"bumpless/watchdog/health"
)

// View returns a view of Site in which every part has a known and an unknown value. LAN B to host-b is lost, and the
// witness does not answer.
func View() api.View {
	v := api.View{Status: Site, Release: "1.2.3"}
	lost := api.NewAlarm(api.AlarmLANLost, api.Subject{Host: "host-b", Component: "lan-b"}, "LAN B is lost")
	lost.SinceMs = 1.8e12
	v.Alarms = []api.Alarm{lost}
	v.Suppressed = []api.Alarm{{
		ID: "hardware.lan_link", Subject: api.Subject{Host: "host-b", Component: "LAN B"}, Priority: api.PriorityHigh,
		HiddenBy: lost.Key().String(),
	}}
	v.Groups = []api.GroupStatus{{Name: "bay-1", State: api.GroupDegraded, Able: 1, Members: 2}}
	v.IfLost = []plan.Loss{{Host: "host-a"}, {Host: "host-b", Gap: plan.GapUnknown}}
	v.Paths = []api.HostPaths{
		{Host: "host-b", Paths: []api.PathStatus{{Up: true, RoundTripMs: 0.5}, {RoundTripMs: 0.4}}},
		{Host: "witness", Paths: []api.PathStatus{{}}},
	}
	v.Guests = slices.Clone(v.Guests)
	v.Guests[0].Condition, v.Guests[0].Replica = api.ConditionAble, &api.Replica{Host: "host-b", InSync: true}
	v.Guests[1].Condition = api.ConditionStartFailed
	v.Guests[0].Standby = &api.Standby{
		State: api.StandbyWarm, Host: "host-b", Purpose: "its configuration has standby: warm",
		Report: &api.StandbyReport{Warm: true, LagBytes: 2e6, LagMs: 20, MoveMs: 150, LinkBytesPerS: 5e4, CPUPercent: 3},
	}
	v.Guests[1].Standby = &api.Standby{State: api.StandbyUnknown, Host: "host-a", Reason: "host host-b sends no report"}
	v.Hosts = slices.Clone(v.Hosts)
	v.Hosts[0].Evacuation = &api.Evacuation{
		Basis: api.EvacuationFromStandbys, TimeS: 0.25, Reason: "every guest has a warm standby",
	}
	v.Hosts[1].Evacuation = &api.Evacuation{Basis: api.EvacuationUnknown, Reason: "host host-b sends no report"}
	v.Streams = []api.GuestStreams{
		{Guest: "main1", VCPUWaitPercent: new(1.5), Streams: []api.StreamStatus{{Kind: "sv", Ref: "MU01", State: "on-time"}}},
		{Guest: "main2"},
	}
	reading := func(source, component, rule string, value float64) health.Finding {
		return health.Finding{Source: source, Component: component, Rule: rule, Value: value, State: health.OK}
	}
	v.Health = []api.HostHealth{
		{Host: "host-a", Report: health.Report{
			State:    health.Unknown,
			Findings: []health.Finding{{Source: "hwmon", Component: "broken", Rule: "temperature", State: health.Unknown}},
			Healthy: []health.Finding{
				reading("hwmon", "cpu0", "temperature", 52), reading("nvme", "nvme0", "nvme_used", 25),
				reading("storage", "/data", "disk_free", 2048), reading("storage", "/data", "disk_write", 2),
				reading("ptp", "ptp4l", "ptp_source", 0), reading("ptp", "ptp4l", "ptp_offset", 120),
			},
		}},
		{Host: "host-b", Report: health.Report{State: health.OK}},
		{Host: "witness", Report: health.Report{State: health.OK}},
	}
	v.History = api.History{
		Guests: map[string]api.GuestHistory{
			"main1": {
				Moves:    map[plan.Outcome]uint64{plan.Moved: 2},
				LastMove: &api.PastMove{EndedMs: 1.8e12, BlackoutMs: new(42.5), BudgetMs: 300},
			},
			"main2": {LastMove: &api.PastMove{EndedMs: 1.8e12, BudgetMs: 250}},
		},
		Drills: map[string]api.DrillHistory{"move": {LastMs: 1.8e12, LastPassedMs: 1.7e12}, "power": {LastMs: 1.8e12}},
	}
	v.Certificates = []api.CertificateExpiry{{Use: "host", AtMs: 2.1e12}}
	return v
}
