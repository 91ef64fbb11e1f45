package api

import "time"

// WatchView sends the current View, and then a new View after each change and at least once per ViewInterval. A slow
// reader skips to the newest.
var WatchView = watch[Nothing, View](Route{
	Name: "view", Effect: EffectRead, Hosts: []string{FrontendRole},
	Summary: "follow the state of the site, as the web page, the metrics, SNMP and IEC 61850 show it",
})

// FrontendRole is the role of a front end's process, such as the web server, in the requests that it sends for no user.
const FrontendRole = "FRONTEND"

const (
	// ViewInterval is the longest time between two views of a working daemon.
	ViewInterval = time.Second
	// ViewLifetime is the age from which a view must no longer be shown as the present state.
	ViewLifetime = 5 * time.Second
)

// View is the state of the site as one host knows it. All front ends show the same View, and must not modify it.
type View struct {
	Status
	// UptimeMs is the time from the host's boot until the view was made, in milliseconds.
	UptimeMs int64 `json:"uptime_ms"`
	// Release is the version of the host's daemon.
	Release string `json:"release"`
	// ClockSynchronised is true if NTP or PTP keeps the host's clock right.
	ClockSynchronised bool `json:"clock_synchronised"`
	// Suppressed lists the alarms that Alarms leaves out, because they are hidden or shelved.
	Suppressed []Alarm `json:"suppressed"`
	// Streams lists the guests' streams as this host receives them. It is empty on a witness.
	Streams []GuestStreams `json:"streams"`
	// Health has an entry for each host, sorted by name.
	Health []HostHealth `json:"health"`
	// History summarises the moves, drills and refusals.
	History History `json:"history"`
	// Certificates omits a certificate that the host cannot read.
	Certificates []CertificateExpiry `json:"certificates"`
	// RecentMoves lists the moves in progress and the last MaxRecentMoves finished moves, newest first.
	RecentMoves []MoveStatus `json:"recent_moves"`
	// Maintenance has an entry for each host that is being drained or is out of service.
	Maintenance []MaintenanceStatus `json:"maintenance"`
}

// AlarmFrontendFailed is raised for a front end that does not run or that reports a problem.
var AlarmFrontendFailed = defineAlarm(AlarmType{
	ID:          "frontend.failed",
	Priority:    PriorityHigh,
	On:          3 * time.Second,
	Off:         2 * time.Second,
	Title:       "A front end of the host, such as its web page or its SNMP agent, does not work.",
	Consequence: "Operators may not learn of alarms on that channel. Guests are not affected.",
	Remedy:      "Remove the cause that the alarm's text gives. The host retries by itself.",
})
