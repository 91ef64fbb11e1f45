package metrics

import (
	"strings"

	"bumpless/appliance/api"
)

// perStandby adds a series for each standby with a current report. With onlyCopied, it omits the standbys whose first
// copy is not complete.
func perStandby(onlyCopied bool, value func(*api.StandbyReport) float64) func(source, emit) {
	return func(s source, e emit) {
		for _, g := range s.WithStandbys() {
			if r := g.Standby.Report; r != nil && (g.Standby.State != api.StandbyCopying || !onlyCopied) {
				e(value(r), g.Name)
			}
		}
	}
}

var standbyMetrics = []Metric{
	metric("host_evacuation_seconds", "host basis", Site,
		"Time to move all guests off a server now. The basis is standbys or estimate. Absent if it is unknown.",
		perHost(func(_ source, h api.HostStatus, e emit) {
			if h.Evacuation != nil && h.Evacuation.Basis != api.EvacuationUnknown {
				e(h.Evacuation.TimeS, h.Name, string(h.Evacuation.Basis))
			}
		})),
	metric("standby_state", "guest host state", Site,
		"1 for the state of a guest's standby: "+strings.Join(api.StandbyStates, ", ")+". Absent if it needs none.",
		func(s source, e emit) {
			for _, g := range s.WithStandbys() {
				e.state(string(g.Standby.State), api.StandbyStates, g.Name, g.Standby.Host)
			}
		}),
	metric("standby_copied_ratio", "guest", Site, "Part of a guest's memory that has been copied to its standby.",
		perStandby(false, func(r *api.StandbyReport) float64 { return float64(r.CopiedPercent) / 100 })),
	metric("standby_lag_bytes", "guest", Site, "Memory that a standby lacks. Absent during the first copy.",
		perStandby(true, func(r *api.StandbyReport) float64 { return float64(r.LagBytes) })),
	metric("standby_lag_seconds", "guest", Site, "Time to send that memory.",
		perStandby(true, func(r *api.StandbyReport) float64 { return r.LagMs / 1000 })),
	metric("standby_link_bytes_per_second", "guest", Site, "Rate at which a standby is kept current.",
		perStandby(false, func(r *api.StandbyReport) float64 { return r.LinkBytesPerS })),
	metric("standby_cpu_ratio", "guest", Site, "Part of a core that the migration process of a standby uses at the source.",
		perStandby(false, func(r *api.StandbyReport) float64 { return r.CPUPercent / 100 })),
}
