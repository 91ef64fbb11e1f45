package api

import (
	"encoding/json"
	"fmt"
	"slices"

	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// Endpoints for the state of the site.
var (
	GetStatus = endpoint[Nothing, Status](Route{
		Name: "status", Effect: EffectRead, Hosts: hosts,
		Summary: "show the hosts and guests as this host knows them",
	})
	Explain = endpoint[ExplainRequest, []Explanation](Route{
		Name: "guest/explain", Effect: EffectRead, Hosts: hosts,
		Summary: "explain the placement of guests",
	})
	Advise = endpoint[Nothing, Advice](Route{
		Name: "advice", Effect: EffectRead, Hosts: hosts,
		Summary: "list the moves that the leader recommends",
	})
)

// Status is the state of the answering host, and of the site as that host knows it.
type Status struct {
	Site   string `json:"site"`
	Host   string `json:"host"`
	Leader string `json:"leader"`
	AtMs   int64  `json:"at_ms,omitempty"` // wall clock of the answering host, since 1970
	// Index is the index of the newest Raft log entry that the host has applied.
	Index uint64 `json:"index"`
	// LeaseLeftS is how much longer the host may run guests, in seconds. The host renews its lease continually.
	LeaseLeftS float64 `json:"lease_left_s"`
	// Groups has the state of each bay.
	Groups []GroupStatus `json:"groups"`
	// Alarms are the conditions on the whole site that need an operator, highest priority first. HiddenAlarms and
	// ShelvedAlarms count the alarms that are left out because another alarm explains them or a user has suppressed
	// them. ListAlarms returns those too.
	Alarms        []Alarm `json:"alarms"`
	HiddenAlarms  int     `json:"hidden_alarms,omitempty"`
	ShelvedAlarms int     `json:"shelved_alarms,omitempty"`
	// IfLost lists for each server what would happen to the guests if that server were lost now.
	IfLost []plan.Loss `json:"if_lost"`
	// Redundancy states whether the site is fully redundant, which it must be before a drill or an update takes a host
	// out of service.
	Redundancy Redundancy `json:"redundancy"`
	// FailoverDelayS is the time until the guests of an unreachable host are started elsewhere, in seconds.
	// FailoverDelay shows the terms of that sum as text.
	FailoverDelayS float64      `json:"failover_delay_s"`
	FailoverDelay  string       `json:"failover_delay"`
	Hosts          []HostStatus `json:"hosts"`
	// Notes describe properties of the site that are not faults, such as guests that no other host could run.
	Notes []string `json:"notes,omitempty"`
	// Paths lists the network paths from the answering host to each other host.
	Paths  []HostPaths `json:"paths"`
	Guests []Guest     `json:"guests"`
}

// Unreachable reports whether the host has missed more than one lease renewal and may be dead. A host renews three
// times per lease period, and the failover delay is longer than that period.
func (s Status) Unreachable(host string) bool {
	return slices.ContainsFunc(s.Hosts, func(h HostStatus) bool {
		return h.Name == host && h.LastContactS != nil && *h.LastContactS > s.FailoverDelayS/3
	})
}

// HostStatus is one host of the site.
type HostStatus struct {
	Name string          `json:"name"`
	Role replicated.Role `json:"role"`
	// Number is the host's stable number, which never shifts and is the same on every host.
	Number  int          `json:"number,omitempty"`
	Service plan.Service `json:"service"`
	// Sleep is set while the host is out of service to save power.
	Sleep plan.Sleep `json:"sleep,omitempty"`
	// Boot is the ID of the server's current boot, as far as the cluster knows.
	Boot string `json:"boot,omitempty"`
	// Votes is true if the host is a Raft voter. A majority of the voters must be running.
	Votes bool `json:"votes"`
	// LastContactS is the time since the leader last granted the host a lease, in seconds. It is null if the leader is
	// unreachable, and for a witness, which has no lease.
	LastContactS *float64 `json:"last_contact_s"`
	// Health is the host's last reported health: ok, degraded, failing or unknown. It is "" for a witness.
	Health        plan.HealthState `json:"health,omitempty"`
	MemoryMiB     int              `json:"memory_mib"`
	FreeMemoryMiB int              `json:"free_memory_mib"`
	// Prepared is true from `host drain --prepare` until the server is drained or the request is withdrawn.
	Prepared bool `json:"prepared,omitempty"`
	// Evacuation is how long it would take to move all guests away now. It is null if the host runs no guest.
	Evacuation *Evacuation `json:"evacuation,omitempty"`
}

// HostPaths lists the network paths to one other host.
type HostPaths struct {
	Host  string       `json:"host"`
	Paths []PathStatus `json:"paths"` // LAN A first
}

// LANName returns "lan-a" or "lan-b" for an index into HostPaths.Paths.
func LANName(index int) string { return "lan-" + string(rune('a'+index)) }

// PathStatus is the state of the path to a host over one LAN.
type PathStatus struct {
	Address string `json:"address"`
	// Up is true if the last request got a complete response. An established connection alone does not count.
	Up bool `json:"up"`
	// LastContactS is the time since the last complete response, in seconds, or null if there has been none.
	LastContactS *float64 `json:"last_contact_s"`
	RoundTripMs  float64  `json:"round_trip_ms"` // of the last request, including its handling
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
	// Number is the guest's stable number, which never shifts and is the same on every host.
	Number int `json:"number,omitempty"`
	// Failover is the failover policy in force: auto, fenced or pinned.
	Failover plan.Failover `json:"failover"`
	// Condition states whether the guest is able to trip. Reason explains every condition except able.
	Condition Condition `json:"condition"`
	Reason    string    `json:"reason,omitempty"`
	// LocalState is the state of the guest's instance on the answering host, or "" if there is none. See State for a
	// value that is the same on every host.
	LocalState agent.Status `json:"local_state,omitempty"`
	// StartError is set if the guest's host could not start it. The host keeps retrying.
	StartError string `json:"start_error,omitempty"`
	// Replica describes the replica of the guest's local disks. It is null if there is none.
	Replica *Replica `json:"replica,omitempty"`
	// WantsReplica is true if the guest should have a replica: its definition asks for one, or another server has room.
	WantsReplica bool `json:"wants_replica,omitempty"`
	// Standby describes the copy of the guest's memory on another server. It is null if the guest needs none now.
	Standby *Standby `json:"standby,omitempty"`
	// Move is the ID of the move in progress, or "" if there is none.
	Move      string `json:"move,omitempty"`
	MoveTo    string `json:"move_to,omitempty"`
	MovePhase string `json:"move_phase,omitempty"`
}

// GuestState summarises a guest in one word. It is one of the constants, or a Condition that is a fault.
type GuestState string

// The states of a guest that has no fault.
const (
	GuestWaiting  GuestState = "waiting" // for a host to start on
	GuestStarting GuestState = "starting"
	GuestRunning  GuestState = "running"
	GuestMoving   GuestState = "moving"
	GuestStopping GuestState = "stopping"
	GuestStopped  GuestState = "stopped"
)

// State returns the guest's state. Every host that reaches the servers returns the same value.
func (g Guest) State() GuestState {
	switch {
	case !g.WantRunning && g.Owner == "" && len(g.MayRun) == 0:
		return GuestStopped
	case !g.WantRunning:
		return GuestStopping
	case g.Move != "":
		return GuestMoving
	case g.Owner == "":
		return GuestWaiting
	case g.Condition == ConditionDown:
		return GuestStarting
	case g.Condition == ConditionStopped:
		return GuestStopping
	case g.Condition == ConditionAble, g.Condition == "":
		return GuestRunning
	}
	return GuestState(g.Condition)
}

// Faults explains each fault of the guest and of its replica in one sentence.
func (g Guest) Faults() (list []string) {
	if g.StartError != "" {
		list = append(list, fmt.Sprintf("guest %s does not start on %s: %s", g.Name, g.Owner, g.StartError))
	} else if g.Reason != "" && g.State() == GuestState(g.Condition) && g.WantRunning {
		list = append(list, fmt.Sprintf("guest %s is %s: %s", g.Name, g.Condition, g.Reason))
	}
	if r := g.Replica; r != nil && r.Progress.Error != "" && !r.InSync {
		list = append(list, fmt.Sprintf("the replica of guest %s is not in sync: %s", g.Name, r.Progress.Error))
	}
	return list
}

// Replica describes the replica of a guest's local disks on another host.
type Replica struct {
	Host string `json:"host"`
	// InSync is true if the replica has every write of the guest. Otherwise SinceMs is when it fell behind, or 0 while
	// it is being created.
	InSync  bool  `json:"in_sync"`
	SinceMs int64 `json:"since_ms,omitempty"` // wall clock, since 1970
	// Flaw is why the guest cannot fail over to the replica even if that is in sync, or "". Differs is true if the flaw
	// is that a scrub has found differing blocks.
	Flaw    string `json:"flaw,omitempty"`
	Differs bool   `json:"differs,omitempty"`
	// Progress is the last report of the guest's host. It is omitted if the guest does not run.
	Progress ReplicaProgress `json:"progress,omitzero"`
}

// State describes the replica in a few words, such as "in sync", "comparing 40 %" or "stale".
func (r Replica) State() string {
	switch activity := r.Progress.String(); {
	case r.InSync && r.Differs:
		return "differs"
	case r.InSync && r.Flaw != "":
		return "lacks a disk"
	case r.InSync && r.Progress.Activity == ReplicaScrubbing:
		return "in sync, " + activity
	case r.InSync:
		return "in sync"
	case activity != "":
		return activity
	case r.SinceMs == 0:
		return "incomplete"
	}
	return "stale"
}

// ExplainRequest asks for the reasons behind the placement of one guest, or of all guests if Guest is "".
type ExplainRequest struct {
	Guest string `json:"guest,omitempty"`
}

// Explanation gives the reasons for one guest's placement.
type Explanation struct {
	Guest string `json:"guest"`
	// Text is the explanation in one sentence. Detail holds all the numbers behind it.
	Text   string          `json:"text"`
	Detail json.RawMessage `json:"detail"`
}

// Advice is the leader's assessment of the site: the moves that it makes itself, and those that it recommends to
// operators.
type Advice struct {
	// Situation is place, drain, evacuate, restore, relieve, spread, consolidate, wake or nothing.
	Situation string `json:"situation"`
	// Proposals are the steps that the leader leaves to an operator, most urgent first. `bumpless balance` takes them.
	Proposals []plan.Proposal `json:"proposals,omitempty"`
	// WithoutLeader is true if the leader did not answer. The advice then ignores the load, and has no Proposals.
	WithoutLeader bool `json:"without_leader,omitempty"`
	// Text has one line for each host, each proposed move, and each guest that no host can take. Detail holds every
	// input, candidate and cost.
	Text   []string        `json:"text"`
	Detail json.RawMessage `json:"detail"`
}
