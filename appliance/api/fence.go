package api

// Endpoints for fencing.
var (
	ListFences = endpoint[Nothing, []Fence](Route{
		Name: "host/fences", Effect: EffectRead, Hosts: hosts,
		Summary: "read the fence device of each host",
	})
	ConfirmOff = endpoint[HostRequest, Accepted](Route{
		Name: "host/confirm-off", Effect: EffectSplitBrain,
		Summary: "confirm that a host is powered off; a false confirmation causes split brain",
	})
	PeerConfirmOff = endpoint[ConfirmOffRequest, Accepted](Route{
		Name: "peer/confirm-off", Effect: EffectInternal, Hosts: servers,
		Summary: "forward a user's confirmation to the leader",
	})
)

// Fence is the state of one host's fence device (a BMC or a power strip), as read by the answering host.
type Fence struct {
	Host string `json:"host"`
	Kind string `json:"kind"` // ipmi, redfish or exec; "" if the host has no device
	// Power is on, off or unknown.
	Power string `json:"power"`
	// Usable is true if the reading "off" would count as proof that the host is stopped. The host's guests would then
	// fail over immediately.
	Usable bool `json:"usable"`
	// Reason explains why the device is not usable, and what to do.
	Reason string `json:"reason,omitempty"`
	// TookMs is how long it took to read the device, in milliseconds.
	TookMs float64 `json:"took_ms"`
}

// ConfirmOffRequest forwards to the leader a user's confirmation that a host is powered off.
type ConfirmOffRequest struct {
	By Caller `json:"by"` // the user, as authenticated by the forwarding host
	HostRequest
}
