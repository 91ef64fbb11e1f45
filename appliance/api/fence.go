package api

import "bumpless/ha/agent"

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
	PeerSigns = endpoint[SignsRequest, agent.Signs](Route{
		Name: "peer/signs", Effect: EffectInternal, Hosts: hosts, Urgent: true,
		Summary: "report whether this host reaches another host or receives frames of its guests",
	})
	PeerIdentify = endpoint[Nothing, MachineIdentity](Route{
		Name: "peer/identify", Effect: EffectInternal, Hosts: hosts, Urgent: true,
		Summary: "report the boot, the network ports, the UUID and the serial number of this machine",
	})
)

// SignsRequest asks for signs of life of a host and of the guests that may run on it.
type SignsRequest struct {
	Host   string   `json:"host"`
	Guests []string `json:"guests,omitempty"`
}

// MachineIdentity identifies the machine on which a daemon runs.
type MachineIdentity struct {
	agent.Machine
	// UUID and Serial are the system's UUID and serial number from its SMBIOS tables, or "".
	UUID   string `json:"uuid,omitempty"`
	Serial string `json:"serial,omitempty"`
}

// Fence is the state of one host's fence device (a BMC or a power strip), as read by the answering host.
type Fence struct {
	Host string `json:"host"`
	Kind string `json:"kind"` // ipmi, redfish or exec; "" if the host has no device
	// Power is on, off or unknown.
	Power string `json:"power"`
	// Usable is true if the reading "off" would count as proof that the host is stopped. The host's guests would then
	// fail over immediately.
	Usable bool `json:"usable"`
	// Matched is true if the device reports the UUID or the serial number of the host. A device of kind exec cannot.
	Matched bool `json:"matched"`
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
