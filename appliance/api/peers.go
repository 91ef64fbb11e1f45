package api

import (
	"encoding/json"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// Endpoints that daemons call on each other.
var (
	PeerLease = endpoint[LeaseRequest, LeaseAnswer](Route{
		Name: "peer/lease", Effect: EffectInternal, Hosts: hosts, Urgent: true,
		Summary: "request a lease from the leader",
	})
	PeerPing = endpoint[Nothing, Pong](Route{
		Name: "peer/ping", Effect: EffectInternal, Hosts: hosts, Urgent: true,
		Summary: "check a network path, and report this host's load, connectivity and alarms",
	})
	PeerPropose = endpoint[ProposeRequest, ProposeAnswer](Route{
		Name: "peer/propose", Effect: EffectInternal, Hosts: hosts,
		Summary: "propose a Raft command through the leader",
	})
	PeerCommit = endpoint[CommitRequest, CommitAnswer](Route{
		Name: "peer/commit-move", Effect: EffectInternal, Hosts: servers, Urgent: true,
		Summary: "repeat the COMMIT of a move directly, bypassing the migration processes",
	})
	PeerCapabilities = endpoint[Nothing, json.RawMessage](Route{
		Name: "peer/capabilities", Effect: EffectInternal, Hosts: hosts,
		Summary: "report this host's hypervisor and CPU capabilities",
	})
	PeerSleep = endpoint[Nothing, Nothing](Route{
		Name: "peer/sleep", Effect: EffectInternal, Hosts: hosts,
		Summary: "power this host off if it is empty and not needed",
	})
)

// LeaseRequest asks the leader to grant or renew a host's lease.
type LeaseRequest struct {
	AskedAt time.Duration `json:"asked_at_ns"` // the requester's clock; echoed back
	// Applied is the ID of the Raft log whose state the requester has applied.
	Applied string `json:"applied,omitempty"`
	// Sender identifies the requesting machine and its Raft log, and Hardware lists the MAC addresses of its network
	// ports. They distinguish two machines that have the same host certificate.
	Sender   replicated.Identity `json:"sender"`
	Hardware []string            `json:"hardware,omitempty"`
	// WatchdogTimeout is the actual timeout of the requester's watchdog, or 0 if it is unknown.
	WatchdogTimeout time.Duration `json:"watchdog_timeout_ns,omitempty"`
	// Forward asks a follower to forward the request to the leader.
	Forward bool `json:"forward,omitempty"`
	// OnBehalfOf names the original requester of a forwarded request; "" means the caller.
	OnBehalfOf string `json:"on_behalf_of,omitempty"`
}

// Pong is the response to a ping between hosts.
type Pong struct {
	// Index is the index of the Raft log up to which the host has applied it.
	Index uint64 `json:"index"`
	// HealthAtMs is when the host last read its sensors, by its own clock, or 0. The readings are too large for a ping,
	// which also tests a path. So the caller fetches them with GetHealth when this value changes.
	HealthAtMs int64 `json:"health_at_ms"`
	// RequestsLeases is true if the host is a server that requests leases. Unanswered is for how long no leader has
	// granted or refused one of its requests, minus the usual interval between two requests.
	RequestsLeases bool          `json:"requests_leases"`
	Unanswered     time.Duration `json:"unanswered_ns"`
	// Reachable lists the other hosts that this host can exchange requests with.
	Reachable []string `json:"reachable"`
	// Load is the load of the host and its guests, or null if it is unknown. LoadAtMs is the time of the measurement by
	// the host's clock.
	Load     *plan.HostLoad `json:"load"`
	LoadAtMs int64          `json:"load_at_ms"`
	// Reports has the host's own report, and the reports of the hosts that the caller cannot reach, by host.
	Reports map[string]AgedReport `json:"reports"`
}

// LeaseAnswer is the response to a LeaseRequest.
type LeaseAnswer struct {
	Granted bool `json:"granted"`
	// Decided is true if a leader granted or refused the lease, and false if no leader was reachable.
	Decided bool   `json:"decided"`
	Index   uint64 `json:"index"`
	Reason  string `json:"reason,omitempty"`
	// Terms are the conditions of the lease, if it was granted.
	Terms agent.Terms `json:"terms,omitzero"`
	// Log is the Raft log under which the lease was granted.
	Log replicated.Lineage `json:"log,omitzero"`
}

// ProposeRequest asks the leader to append a command to the Raft log.
type ProposeRequest struct {
	Command json.RawMessage `json:"command"`
	// Route names the request that the forwarding host has authorised. A user's command needs it.
	Route string `json:"route,omitempty"`
}

// ProposeAnswer is the response to a ProposeRequest. If NotAppended is true, the command is certainly not in the Raft
// log.
type ProposeAnswer struct {
	Result      json.RawMessage `json:"result,omitempty"`
	NotAppended bool            `json:"not_appended,omitempty"`
	Reason      string          `json:"reason,omitempty"`
}

// CommitRequest notifies a move's destination that the source has given up the guest, so the destination may run it.
// The source's daemon sends it when the migrators get no confirmation from the destination.
type CommitRequest struct {
	Move string `json:"move"`
}

// CommitAnswer reports whether the guest runs at the destination.
type CommitAnswer struct {
	Running bool   `json:"running"`
	Reason  string `json:"reason,omitempty"` // why the guest does not run
}
