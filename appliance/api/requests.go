package api

import (
	"fmt"
	"strings"
	"time"

	"bumpless/ha/replicated"
)

// Endpoints that move guests and change the cluster.
var (
	Move = endpoint[MoveRequest, Accepted](Route{
		Name: "guest/move", Effect: EffectOperate, Gated: true,
		Summary: "move a guest within its downtime budget",
	})
	Drain = endpoint[HostRequest, Accepted](Route{
		Name: "host/drain", Effect: EffectOperate, Gated: true,
		Summary: "take a host out of service and move its guests away",
	})
	Resume = endpoint[HostRequest, Accepted](Route{
		Name: "host/resume", Effect: EffectOperate,
		Summary: "return a host to service",
	})
	ResetEstimates = endpoint[ResetEstimatesRequest, Accepted](Route{
		Name: "move/reset-estimates", Effect: EffectOperate,
		Summary: "discard the measurements from which a guest's moves are estimated",
	})
	Init = endpoint[Nothing, Accepted](Route{
		Name: "cluster/init", Effect: EffectMembership,
		Summary: "create the Raft log of a new site; `site create` sends this request",
	})
	Recover = endpoint[RecoverRequest, Accepted](Route{
		Name: "cluster/recover", Effect: EffectSplitBrain,
		Summary: "continue with this host's Raft log after a loss of quorum; " +
			"an absent host that still runs causes split brain",
	})
	RemoveHost = endpoint[MemberRequest, Accepted](Route{
		Name: "host/remove", Effect: EffectMembership,
		Summary: "remove a host from the cluster, and revoke its certificate",
	})
	Revoke = endpoint[RevokeRequest, Accepted](Route{
		Name: "certificate/revoke", Effect: EffectAdminister, Gated: true,
		Summary: "revoke a certificate; a host whose certificate is revoked is cut off from the site",
	})
)

// MoveRequest moves one guest.
type MoveRequest struct {
	Guest string `json:"guest"`
	To    string `json:"to"`
	// Reason is a free-text comment for the event and the signed record.
	Reason string `json:"reason,omitempty"`
	// Drill marks the move as a step of the drill that the caller has in progress. Without one, the move is refused.
	Drill bool `json:"drill,omitempty"`
	// Force moves the guest even if its partner is not able to trip. It needs the role ENGINEER.
	Force  bool `json:"force,omitempty"`
	DryRun bool `json:"dry_run,omitempty"`
}

// HostRequest names the host to drain, to return to service, or to confirm as powered off.
type HostRequest struct {
	Host   string `json:"host"`
	Reason string `json:"reason,omitempty"`
	// Force allows a drain that leaves fewer hosts than a quorum in service, or that moves a guest whose partner is
	// not able to trip. It needs the role ENGINEER.
	Force  bool `json:"force,omitempty"`
	DryRun bool `json:"dry_run,omitempty"`
}

// ResetEstimatesRequest discards the measurements from which a guest's moves are estimated.
type ResetEstimatesRequest struct {
	Guest  string `json:"guest"`
	Reason string `json:"reason,omitempty"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// RecoverRequest recovers the Raft log on one host.
type RecoverRequest struct {
	// Absent lists hosts that do not answer. The caller guarantees that none of them has the site's Raft log or runs
	// guests.
	Absent []string `json:"absent,omitempty"`
	DryRun bool     `json:"dry_run,omitempty"`
}

// MemberRequest removes a host from the site.
type MemberRequest struct {
	Host   string `json:"host"`
	Reason string `json:"reason,omitempty"`
	// DiscardDisks removes the host even if it has the only current copy of a guest's local disks.
	DiscardDisks bool `json:"discard_disks,omitempty"`
	DryRun       bool `json:"dry_run,omitempty"`
}

// RevokeRequest makes every daemon reject a certificate from now on.
type RevokeRequest struct {
	Serial string `json:"serial"`         // hexadecimal
	Name   string `json:"name,omitempty"` // the certificate's common name, for the event
	Reason string `json:"reason,omitempty"`
	// RetiredAtMs is the Unix time in milliseconds until which the certificate's signatures stay valid, or 0.
	RetiredAtMs int64 `json:"retired_at_ms,omitempty"`
	// Force revokes the certificate even if a host is using it. That host then loses its guests.
	Force  bool `json:"force,omitempty"`
	DryRun bool `json:"dry_run,omitempty"`
}

// Accepted is the response to a request that changes the site.
type Accepted struct {
	// Operation is the ID of the move, the drain or the preparation that the request has begun, or "".
	Operation string `json:"operation,omitempty"`
	// Text describes what happens next, or what would happen after a dry run.
	Text string `json:"text"`
	// Plan has one line for each guest of a drained host. Remaining counts the guests that cannot move under the
	// current conditions.
	Plan      []string `json:"plan,omitempty"`
	Remaining int      `json:"remaining,omitempty"`
	// Drain has the content of Plan for programs.
	Drain DrainPlan `json:"drain,omitzero"`
}

// Refusal is the error for a request that the daemon declines to carry out. It does not indicate a fault of the host.
// Code is a stable error code (see `bumpless help refusals`). Text gives the reason and the remedy.
type Refusal struct {
	Code string `json:"code"`
	Text string `json:"text"`
}

func (r *Refusal) Error() string { return "refused: " + r.Text }

// Refusef returns a *Refusal with the given code. It formats the text like fmt.Sprintf.
func Refusef(code replicated.Code, format string, args ...any) error {
	text := fmt.Sprintf(format, args...)
	for _, arg := range args {
		if err, ok := arg.(error); ok {
			text = strings.Replace(text, fmt.Sprint(err), ErrorText(err), 1)
		}
	}
	return &Refusal{Code: string(code), Text: text}
}

// Requester returns c as the requester of a Raft command that is made now.
func (c Caller) Requester() replicated.Requester {
	return replicated.Requester{Name: c.Name, Role: c.Role, AtMs: time.Now().UnixMilli()}
}
