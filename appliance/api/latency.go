package api

import (
	"bumpless/appliance/host/latency"
)

// Requests that observe a host or a guest.
var (
	MeasureLatency = watch[LatencyRequest, LatencyLine](Route{
		Name: "host/latency", Effect: EffectOperate, Roles: operatorsOrHosts,
		Summary: "measure wake-up latency; wakes each of the guests' CPUs 1000 times a second",
	})
	OpenScreen = stream[GuestNameRequest](Route{
		Name: "guest/screen", Effect: EffectAccess, Roles: operatorsOrHosts,
		Summary: "connect to a guest's screen by VNC (RFC 6143), until the guest leaves its host",
	})
)

// LatencyRequest measures how late a host's CPUs wake up.
type LatencyRequest struct {
	Host    string `json:"host"`
	Seconds int    `json:"seconds"` // 1 to MaxLatencySeconds
}

// MaxLatencySeconds bounds a measurement.
const MaxLatencySeconds = 3600

// LatencyLine is a line about a measurement; the last one is Final, and has the result.
type LatencyLine struct {
	// Phase is measure or done.
	Phase string        `json:"phase"`
	CPUs  []latency.CPU `json:"cpus,omitempty"`
	Final bool          `json:"final,omitempty"`
}
