package api

// Requests about fencing.
var (
	ListFences = endpoint[Nothing, []Fence](Route{
		Name: "host/fences", Effect: EffectRead, Roles: everyone,
		Summary: "read the fence device of each host",
	})
	ConfirmOff = endpoint[HostRequest, Accepted](Route{
		Name: "host/confirm-off", Effect: EffectInterrupt, Roles: engineers,
		Summary: "confirm that a host is powered off; a false confirmation causes split brain",
	})
	PeerConfirmOff = endpoint[ConfirmOffRequest, Accepted](Route{
		Name: "peer/confirm-off", Effect: EffectInternal, Roles: hosts,
		Summary: "forward a user's confirmation to the leader",
	})
)

// Fence is what the answering host reads at another host's fence device.
type Fence struct {
	Host string `json:"host"`
	Kind string `json:"kind"` // ipmi, redfish, exec; "" for a host without a device
	// Power is on, off or unknown.
	Power string `json:"power"`
	// Usable: a reading "off" would be taken for a proof, and the host's guests started
	// elsewhere at once.
	Usable bool `json:"usable"`
	// Reason it is not usable, and what to do.
	Reason string `json:"reason,omitempty"`
	// TookMs is how long the reading took.
	TookMs float64 `json:"took_ms"`
}

// ConfirmOffRequest hands a person's word on to the leader.
type ConfirmOffRequest struct {
	By Caller `json:"by"` // as the asking host has identified him
	HostRequest
}
