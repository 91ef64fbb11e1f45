package api

// Requests that move guests and change the cluster.
var (
	Move = endpoint[MoveRequest, Accepted](Route{
		Name: "guest/move", Effect: EffectOperate, Roles: operators,
		Summary: "move a guest within its downtime budget",
	})
	Drain = endpoint[HostRequest, Accepted](Route{
		Name: "host/drain", Effect: EffectOperate, Roles: operators,
		Summary: "take a host out of service and move its guests away",
	})
	Resume = endpoint[HostRequest, Accepted](Route{
		Name: "host/resume", Effect: EffectOperate, Roles: operators,
		Summary: "return a host to service",
	})
	Init = endpoint[InitRequest, Accepted](Route{
		Name: "cluster/init", Effect: EffectConfigure, Roles: installers,
		Summary: "bootstrap the Raft log on this host",
	})
	Recover = endpoint[InitRequest, Accepted](Route{
		Name: "cluster/recover", Effect: EffectInterrupt, Roles: engineers,
		Summary: "continue with this host's Raft log after a loss of quorum; an absent host that still runs causes split brain",
	})
	AddHost = endpoint[MemberRequest, Accepted](Route{
		Name: "host/add", Effect: EffectConfigure, Roles: installers,
		Summary: "let a host join the cluster, for the first time or again",
	})
	RemoveHost = endpoint[MemberRequest, Accepted](Route{
		Name: "host/remove", Effect: EffectConfigure, Roles: installers,
		Summary: "remove a host's vote and lease until it is added again",
	})
	ReplaceHost = endpoint[MemberRequest, Accepted](Route{
		Name: "host/replace", Effect: EffectConfigure, Roles: installers,
		Summary: "retire a host's machine, so that another one can take its name",
	})
	Revoke = endpoint[RevokeRequest, Accepted](Route{
		Name: "certificate/revoke", Effect: EffectInterrupt, Roles: []string{Engineer, SecurityAdmin},
		Summary: "revoke a certificate; a host loses its lease with its certificate",
	})
)

// MoveRequest moves one guest.
type MoveRequest struct {
	Guest string `json:"guest"`
	To    string `json:"to"` // "" lets the leader choose
	// Reason is a free comment for the event and the signed record.
	Reason string `json:"reason,omitempty"`
	// Drill marks the move as a step of the drill that the caller has in progress. Without one, the move is refused.
	Drill bool `json:"drill,omitempty"`
	// Force on it although the partner in the redundancy group is not able to trip:
	// needs the role ENGINEER. Never onto the partner's host.
	Force  bool `json:"force,omitempty"`
	DryRun bool `json:"dry_run,omitempty"`
}

// HostRequest names a host to drain, or to take back into service.
type HostRequest struct {
	Host   string `json:"host"`
	Reason string `json:"reason,omitempty"`
	// Force on a drain that leaves no quorum in service: needs the role ENGINEER.
	Force  bool `json:"force,omitempty"`
	DryRun bool `json:"dry_run,omitempty"`
}

// InitRequest bootstraps or recovers the Raft log on one host.
type InitRequest struct {
	// Absent hosts do not answer, and the caller vouches that none of them has the site's log
	// or runs guests.
	Absent []string `json:"absent,omitempty"`
	DryRun bool     `json:"dry_run,omitempty"`
}

// MemberRequest changes which hosts belong to the site.
type MemberRequest struct {
	Host   string `json:"host"`
	Reason string `json:"reason,omitempty"`
	DryRun bool   `json:"dry_run,omitempty"`
}

// RevokeRequest makes every daemon refuse a certificate from now on.
type RevokeRequest struct {
	Serial string `json:"serial"`         // hexadecimal
	Name   string `json:"name,omitempty"` // in the certificate, for the log
	Reason string `json:"reason,omitempty"`
	// Force although a host of the site uses it just now, and would lose its guests.
	Force  bool `json:"force,omitempty"`
	DryRun bool `json:"dry_run,omitempty"`
}

// Accepted is the answer to an order.
type Accepted struct {
	// Move that was begun, "" when there is none to follow.
	Move string `json:"move,omitempty"`
	// Text says what happens now, or would.
	Text string `json:"text"`
	// Plan of a drain, a line for each guest; Stays counts those that do not move
	// before something changes.
	Plan      []string `json:"plan,omitempty"`
	Remaining int      `json:"remaining,omitempty"`
}

// Refusal is an order that is not carried out, with what would help. It is not
// a failure of the host.
type Refusal struct {
	Code string `json:"code"`
	Text string `json:"text"`
}

func (r *Refusal) Error() string { return "refused: " + r.Text }
