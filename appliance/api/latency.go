package api

// Endpoints that observe a host or a guest.
var (
	MeasureLatency = work[LatencyRequest]("latency", Route{
		Name: "host/latency", Effect: EffectOperate, Hosts: servers,
		Summary: "measure wake-up latency; wakes each of the guests' CPUs 1000 times a second",
	})
	OpenScreen = stream[GuestNameRequest](Route{
		Name: "guest/screen", Effect: EffectAccess, Hosts: servers,
		Summary: "connect to a guest's screen by VNC (RFC 6143), until the guest leaves its host",
	})
)

// LatencyRequest starts a measurement of the wake-up latency of a host's CPUs.
type LatencyRequest struct {
	Host    string `json:"host"`
	Seconds int    `json:"seconds"` // 1 to MaxLatencySeconds
}

// MaxLatencySeconds is the maximum duration of a latency measurement.
const MaxLatencySeconds = 3600
