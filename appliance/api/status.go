package api

import (
	"encoding/json"
)

// Requests about the state of the site.
var (
	GetStatus = endpoint[Nothing, Status](Route{
		Name: "status", Effect: EffectRead, Roles: everyone,
		Summary: "show the hosts and guests as this host knows them",
	})
	Explain = endpoint[ExplainRequest, []Explanation](Route{
		Name: "guest/explain", Effect: EffectRead, Roles: everyone,
		Summary: "explain the placement of guests",
	})
	Advise = endpoint[Nothing, Advice](Route{
		Name: "advice", Effect: EffectRead, Roles: everyone,
		Summary: "list the moves that the leader recommends",
	})
)

// Status of a host, and of the site as that host knows it.
type Status struct {
	Site   string `json:"site"`
	Host   string `json:"host"`
	Leader string `json:"leader"`
	AtMs   int64  `json:"at_ms,omitempty"` // wall clock of the answering host, since 1970
	// Index of the newest entry of the replicated log that the host has applied.
	Index uint64 `json:"index"`
	// LeaseLeftS: for how long the host may still run guests, in seconds; it
	// is renewed all the time.
	LeaseLeftS float64 `json:"lease_left_s"`
	// Alarms are the conditions that need an operator, as the answering host knows them, the most pressing first.
	Alarms []Alarm `json:"alarms"`
	// Redundancy is what drills and updates require before they take a host away.
	Redundancy Redundancy `json:"redundancy"`
	// FailoverDelayS before a silent host's guests are started elsewhere.
	FailoverDelayS float64      `json:"failover_delay_s"`
	FailoverDelay  string       `json:"failover_delay"`
	Hosts          []HostStatus `json:"hosts"`
	// Notes are true of the site as it is built, and no fault: guests that have nowhere to go.
	Notes []string `json:"notes,omitempty"`
	// Paths from the answering host to each other one.
	Paths  []HostPaths `json:"paths"`
	Guests []Guest     `json:"guests"`
}

// HostStatus is one host of the site.
type HostStatus struct {
	Name    string `json:"name"`
	Role    string `json:"role"`
	Service string `json:"service"` // in-service, draining, maintenance, removed; emptying, asleep or waking to save power
	// Votes: the host has a vote in the site's log. Most of those that vote must be there.
	Votes bool `json:"votes"`
	// LastContactS since the leader last granted it a lease. Only the leader knows it: null
	// where that cannot be asked, and of a witness, which has no lease.
	LastContactS *float64 `json:"last_contact_s"`
	// Health as the host reported it last: ok, degraded, failing or unknown; "" of a witness.
	Health        string `json:"health,omitempty"`
	MemoryMiB     int    `json:"memory_mib"`
	FreeMemoryMiB int    `json:"free_memory_mib"`
}

// HostPaths are the ways to one other host.
type HostPaths struct {
	Host  string       `json:"host"`
	Paths []PathStatus `json:"paths"` // LAN A first
}

// LANName returns "lan-a" or "lan-b" for an index into HostPaths.Paths.
func LANName(index int) string { return "lan-" + string(rune('a'+index)) }

// PathStatus is how one LAN's way to a host does.
type PathStatus struct {
	Address string `json:"address"`
	// Up: the last exchange completed. A connection alone does not count.
	Up bool `json:"up"`
	// LastContactS since an exchange completed, in seconds; null when none ever has.
	LastContactS *float64 `json:"last_contact_s"`
	RoundTripMs  float64  `json:"round_trip_ms"` // of the last exchange, the daemon's work included
	Error        string   `json:"error,omitempty"`
}

// Guest is one guest of the site.
type Guest struct {
	Name        string   `json:"name"`
	WantRunning bool     `json:"want_running"`
	Owner       string   `json:"owner"` // the host that runs it, "" for none
	Epoch       uint64   `json:"epoch"`
	MayRun      []string `json:"may_run_on"`
	MemoryMiB   int      `json:"memory_mib"`
	BudgetMs    int      `json:"budget_ms"`
	Group       string   `json:"redundancy_group,omitempty"`
	// Paused: a person has ordered it to pause.
	Paused bool `json:"paused,omitempty"`
	// LocalState is the state of the copy on the answering host, "" for none.
	LocalState string `json:"local_state,omitempty"`
	// StartError says why the answering host, which is to run the guest, could not start it; it
	// tries again.
	StartError string `json:"start_error,omitempty"`
	// Replica is the second copy of the guest's local disks; null where there is none.
	Replica *Replica `json:"replica,omitempty"`
	// Move in progress, "" for none.
	Move      string `json:"move,omitempty"`
	MoveTo    string `json:"move_to,omitempty"`
	MovePhase string `json:"move_phase,omitempty"`
}

// Replica of a guest's local disks on another host.
type Replica struct {
	Host string `json:"host"`
	// InSync: it has all that the guest wrote. Otherwise it is as old as SinceMs says, or is being
	// made (0).
	InSync  bool  `json:"in_sync"`
	SinceMs int64 `json:"since_ms,omitempty"` // wall clock, since 1970
}

// ExplainRequest asks why things are as they are: for one guest, or for all.
type ExplainRequest struct {
	Guest string `json:"guest,omitempty"`
}

// Explanation of one guest's place.
type Explanation struct {
	Guest string `json:"guest"`
	// Text is the answer in a sentence, Detail has every named number.
	Text   string          `json:"text"`
	Detail json.RawMessage `json:"detail"`
}

// Advice is what the leader sees, what it does about it, and what it leaves to people.
type Advice struct {
	// Situation: place, drain, evacuate, restore, relieve, spread, consolidate, wake or nothing.
	Situation string `json:"situation"`
	// Text has a line for each host, proposal and guest that cannot be helped; Detail has every
	// input, candidate and cost.
	Text   []string        `json:"text"`
	Detail json.RawMessage `json:"detail"`
}
