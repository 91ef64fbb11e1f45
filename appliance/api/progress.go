package api

import (
	"encoding/json"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// Requests about events and moves in progress.
var (
	ListEvents = endpoint[EventsRequest, []Event](Route{
		Name: "events", Effect: EffectRead, Roles: everyone,
		Summary: "list the events of the Raft log",
	})
	WatchProgress = watch[ProgressRequest, Progress](Route{
		Name: "progress", Effect: EffectRead, Roles: everyone,
		Summary: "follow a move or a drain to its end",
	})
	PeerProgress = watch[ProgressRequest, Progress](Route{
		Name: "peer/progress", Effect: EffectInternal, Roles: hosts,
		Summary: "follow the gateways of a move on this host",
	})
)

// EventsRequest asks for what happened after an index of the log.
type EventsRequest struct {
	After uint64 `json:"after,omitempty"`
}

// Event is one thing that was requested or decided. Fields that do not apply to its Kind are empty.
type Event struct {
	Index uint64               `json:"index"`
	AtMs  int64                `json:"at_ms,omitempty"` // wall clock, since 1970
	By    string               `json:"by"`
	Role  string               `json:"role"`
	Kind  replicated.EventKind `json:"kind"`
	// Cause is set for a start and for the events of a move.
	Cause plan.Cause `json:"cause,omitempty"`
	Guest string     `json:"guest,omitempty"`
	Host  string     `json:"host,omitempty"`
	Move  string     `json:"move,omitempty"`
	From  string     `json:"from,omitempty"`
	To    string     `json:"to,omitempty"`
	// Outcome is set for a finished move, Proof for a host that is gone, and Health for a change of health.
	Outcome replicated.Outcome `json:"outcome,omitempty"`
	Proof   replicated.Proof   `json:"proof,omitempty"`
	Health  plan.HealthState   `json:"health,omitempty"`
	// Text describes the event to operators. Programs must not read it.
	Text string `json:"text"`
}

// ProgressRequest follows one move, or all of a host's drain.
type ProgressRequest struct {
	Move string `json:"move,omitempty"`
	Host string `json:"host,omitempty"`
}

// Progress is a line about a move under way; the last one is Final.
type Progress struct {
	AtMs  int64  `json:"at_ms"` // wall clock, since 1970
	Move  string `json:"move,omitempty"`
	Guest string `json:"guest,omitempty"`
	From  string `json:"from,omitempty"`
	To    string `json:"to,omitempty"`
	Phase string `json:"phase"`
	// What the last pass over the guest's memory brought; nil between passes.
	Pass *Pass `json:"pass,omitempty"`
	// Outcome and Reason of a finished move, and what its gateway measured.
	Outcome string          `json:"outcome,omitempty"`
	Reason  string          `json:"reason,omitempty"`
	Result  json.RawMessage `json:"result,omitempty"`
	// FirstFrame tells of a guest that has moved; nil when nobody could listen.
	FirstFrame *FirstFrame `json:"first_frame,omitempty"`
	Final      bool        `json:"final,omitempty"` // nothing more comes
}

// FirstFrame is whether the station bus hears a guest from its new host.
type FirstFrame struct {
	Received bool `json:"received"`
	// AfterMs until its first frame left that host, or without one, in ms from COMMIT.
	AfterMs int `json:"after_ms"`
	// IdleBefore: it sent nothing at its old host either, while the move was under way. Many guests
	// have nothing to say on the station bus.
	IdleBefore bool `json:"idle_before,omitempty"`
}

// Pass over a guest's memory.
type Pass struct {
	Number        uint32  `json:"number"`
	Pages         int     `json:"pages"`
	HeldBytes     int64   `json:"held_bytes"`
	QueuedBytes   int64   `json:"queued_bytes"`
	LinkBytes     int64   `json:"link_bytes"`
	LinkBytesPerS float64 `json:"link_bytes_per_s"`
	EstimateMs    float64 `json:"estimate_ms"`
}
