package api

import (
	"errors"
	"strings"
)

// Endpoints for operations. Every user sees the moves and the drains. Any other operation is listed, watched and
// cancelled only by the roles that may begin it. A calling server gets only what runs on the called host.
var (
	ListOperations = endpoint[Nothing, OperationList](Route{
		Name: "operation/list", Effect: EffectRead, Hosts: servers,
		Summary: "list the operations in progress, and those that have ended last",
	})
	WatchOperation = watch[OperationRequest, Progress](Route{
		Name: "operation/watch", Effect: EffectRead, Hosts: servers,
		Summary: "follow an operation to its end",
	})
	CancelOperation = endpoint[CancelRequest, Accepted](Route{
		Name: "operation/cancel", Effect: EffectOperate,
		Summary: "cancel an operation that the caller's role may begin",
	})
	PeerCancelOperation = endpoint[PeerCancelRequest, Accepted](Route{
		Name: "peer/cancel-operation", Effect: EffectInternal, Hosts: servers,
		Summary: "forward a user's cancellation to the host that runs the operation",
	})
)

// Operation is work that outlives the request that has begun it, such as a move, a drain, a drill or a restore.
type Operation struct {
	// ID is the ID of a move, "drain@HOST" or "prepare@HOST" for the latest drain of a host or its preparation, and
	// otherwise six hexadecimal digits, "@" and the host that runs the operation.
	ID   string `json:"id"`
	Kind string `json:"kind"`
	// Subject is the guest, the host or the image that the operation works on, or "" for the whole site.
	Subject string `json:"subject,omitempty"`
	// Route names the request that begins such an operation, and so the roles that may cancel it.
	Route string `json:"route"`
	// By is the user or the host that has begun the operation.
	By      string         `json:"by"`
	BeganMs int64          `json:"began_ms,omitempty"` // wall clock, since 1970; 0 if it is unknown
	State   OperationState `json:"state"`
	// Result describes to operators how the operation has ended. Code is the Refusal.Code of a refused operation.
	Result string `json:"result,omitempty"`
	Code   string `json:"code,omitempty"`
	// Record is the ID of the signed record that the operation has written, or "".
	Record string `json:"record,omitempty"`
}

// OperationState states whether an operation is in progress, or how it has ended.
type OperationState string

// The states of an operation.
const (
	OperationRunning OperationState = "running"
	// OperationStalled ends the watch of a drain that cannot go on now. The drain continues when its obstacle is gone.
	OperationStalled   OperationState = "stalled"
	OperationSucceeded OperationState = "succeeded"
	OperationRefused   OperationState = "refused"
	OperationFailed    OperationState = "failed"
	OperationCancelled OperationState = "cancelled"
	// OperationInterrupted means that the daemon has stopped during the operation.
	OperationInterrupted OperationState = "interrupted"
)

// The kinds of the operations that the cluster state holds. Route.Operation has the other kinds.
const (
	OperationMove    = "move"
	OperationDrain   = "drain"
	OperationPrepare = "prepare"
)

// Title returns the operation's kind and subject.
func (o Operation) Title() string { return strings.TrimSpace(o.Kind + " " + o.Subject) }

// Allow returns a *Refusal unless c has a role that may begin the operation.
func (o Operation) Allow(c Caller) error {
	if r := routes[o.Route]; r != nil {
		return r.Allow(c)
	}
	return c.Require(unclassified, "an operation of another release")
}

// Err returns nil if the operation has succeeded, and otherwise its result. The error of a refused or stalled operation
// is a *Refusal.
func (o Operation) Err() error {
	switch o.State {
	case OperationSucceeded:
		return nil
	case OperationRefused, OperationStalled:
		return &Refusal{Code: o.Code, Text: o.Result}
	}
	return errors.New(o.Result)
}

// OperationList holds operations, the oldest first. It lacks those that run on the hosts in Unreachable.
type OperationList struct {
	Operations  []Operation `json:"operations"`
	Unreachable []string    `json:"unreachable,omitempty"`
}

// OperationRequest selects an operation.
type OperationRequest struct {
	// ID is the operation's ID. The name of a guest or a host selects its operation in progress, or else its last one.
	ID string `json:"id"`
}

// CancelRequest cancels an operation.
type CancelRequest struct {
	// ID is as in OperationRequest.
	ID     string `json:"id"`
	Reason string `json:"reason,omitempty"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// PeerCancelRequest forwards a cancellation.
type PeerCancelRequest struct {
	By Caller `json:"by"` // the user, as authenticated by the forwarding host
	CancelRequest
}
