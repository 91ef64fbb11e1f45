package api

import (
	"encoding/json"
	"time"

	"bumpless/ha/agent"
	"bumpless/ha/plan"
)

// Requests that daemons send to each other.
var (
	PeerLease = endpoint[LeaseRequest, LeaseAnswer](Route{
		Name: "peer/lease", Effect: EffectInternal, Roles: hosts, Urgent: true,
		Summary: "request a lease from the leader",
	})
	PeerPing = endpoint[Nothing, Pong](Route{
		Name: "peer/ping", Effect: EffectInternal, Roles: hosts, Urgent: true,
		Summary: "check a path, and report load and connectivity",
	})
	PeerPropose = endpoint[ProposeRequest, ProposeAnswer](Route{
		Name: "peer/propose", Effect: EffectInternal, Roles: hosts,
		Summary: "propose a Raft command through the leader",
	})
	PeerCommit = endpoint[CommitRequest, CommitAnswer](Route{
		Name: "peer/commit-move", Effect: EffectInternal, Roles: hosts, Urgent: true,
		Summary: "repeat the COMMIT of a move, bypassing its gateways",
	})
	PeerCapabilities = endpoint[Nothing, json.RawMessage](Route{
		Name: "peer/capabilities", Effect: EffectInternal, Roles: hosts,
		Summary: "report this host's hypervisor and CPU capabilities",
	})
	PeerSleep = endpoint[Nothing, Nothing](Route{
		Name: "peer/sleep", Effect: EffectInternal, Roles: hosts,
		Summary: "power this host off if it is empty and not needed",
	})
)

// LeaseRequest of a host to the leader.
type LeaseRequest struct {
	AskedAt time.Duration `json:"asked_at_ns"` // the asker's clock, echoed
	// Boot is the asking machine's, and Hardware the addresses of its network ports: two
	// machines may have one host's certificate.
	Boot     string   `json:"boot"`
	Hardware []string `json:"hardware,omitempty"`
	// WatchdogTimeout is what the asker's watchdog runs with; 0 if it does not know.
	WatchdogTimeout time.Duration `json:"watchdog_timeout_ns,omitempty"`
	// Forward asks a host that does not lead to pass the request on to the one that does.
	Forward bool `json:"forward,omitempty"`
	// OnBehalfOf names the asker in a request that another host has passed on; "" means the caller.
	OnBehalfOf string `json:"on_behalf_of,omitempty"`
}

// Pong answers a ping between hosts.
type Pong struct {
	// RequestsLeases: it is a server that asks for leases, and Unanswered for how long no leader has
	// decided about its requests, beyond the usual time between two of them.
	RequestsLeases bool          `json:"requests_leases"`
	Unanswered     time.Duration `json:"unanswered_ns"`
	// Reachable are the other hosts that it exchanges requests with.
	Reachable []string `json:"reachable"`
	// Load of the host and its guests, measured at LoadAtMs by its clock; null when it is not known.
	Load     *plan.HostLoad `json:"load"`
	LoadAtMs int64          `json:"load_at_ms"`
}

// LeaseAnswer of the leader.
type LeaseAnswer struct {
	Granted bool `json:"granted"`
	// Decided: a leader refused, or granted. Else there was none to ask.
	Decided bool   `json:"decided"`
	Index   uint64 `json:"index"`
	Reason  string `json:"reason,omitempty"`
	// Terms of a granted lease.
	Terms agent.Terms `json:"terms,omitzero"`
}

// ProposeRequest enters a command into the leader's log.
type ProposeRequest struct {
	Command json.RawMessage `json:"command"`
}

// ProposeAnswer is its result. NotAppended: it certainly never entered the log.
type ProposeAnswer struct {
	Result      json.RawMessage `json:"result,omitempty"`
	NotAppended bool            `json:"not_appended,omitempty"`
	Reason      string          `json:"reason,omitempty"`
}

// CommitRequest of a move's source to its destination: it has committed, and
// hears nothing of the gateways.
type CommitRequest struct {
	Move string `json:"move"`
}

// CommitAnswer tells whether the guest runs at the destination.
type CommitAnswer struct {
	Running bool   `json:"running"`
	Reason  string `json:"reason,omitempty"` // it does not
}
