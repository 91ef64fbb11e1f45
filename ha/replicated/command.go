package replicated

import (
	"fmt"

	"bumpless/ha/plan"
)

// CommandVersion is the version of the encoding of Command and Result.
const CommandVersion = 1

// RoleHost is the role under which a host's own daemon gives commands.
const RoleHost = "HOST"

// Requester says who gave a command, and when by his clock (for people; nothing
// is decided by it).
type Requester struct {
	Name string `json:"name"`
	// Role of IEC 62351-8 (OPERATOR, ENGINEER, …) or HOST.
	Role string `json:"role"`
	// AtMs is wall-clock time in milliseconds since 1970-01-01 UTC.
	AtMs int64 `json:"at_ms,omitempty"`
}

// Command is an entry of the replicated log. Exactly one of the pointers is
// set. Commands are guarded by epochs and move ids, so that one that arrives
// twice, or late, does no harm.
type Command struct {
	Version int       `json:"version"`
	By      Requester `json:"by"`
	// Term, when not 0, is the only term of the log in which the command may
	// be entered: it rests on what one leader knew while it led.
	Term uint64 `json:"term,omitempty"`
	// Boot, when not "", is the boot of the host that gives the command. Only the
	// admitted one speaks for its host: another machine with the same name and
	// certificate would say that no copy exists, and mean itself.
	Boot string `json:"boot,omitempty"`

	SetConfig        *SetConfig        `json:"set_config,omitempty"`
	SettleTiming     *SettleTiming     `json:"settle_timing,omitempty"`
	SetMaintenance   *SetMaintenance   `json:"set_maintenance,omitempty"`
	Assign           *Assign           `json:"assign,omitempty"`
	BeginMove        *BeginMove        `json:"begin_move,omitempty"`
	DestinationReady *DestinationReady `json:"destination_ready,omitempty"`
	FinishMove       *FinishMove       `json:"finish_move,omitempty"`
	MoveInDoubt      *MoveInDoubt      `json:"move_in_doubt,omitempty"`
	ReportStopped    *ReportStopped    `json:"report_stopped,omitempty"`
	HostGone         *HostGone         `json:"host_gone,omitempty"`
	BeginSite        *BeginSite        `json:"begin_site,omitempty"`
	AddHost          *AddHost          `json:"add_host,omitempty"`
	RemoveHost       *RemoveHost       `json:"remove_host,omitempty"`
	ReplaceHost      *ReplaceHost      `json:"replace_host,omitempty"`
	AcceptIsolation  *AcceptIsolation  `json:"accept_isolation,omitempty"`
	AdmitBoot        *AdmitBoot        `json:"admit_boot,omitempty"`
	ReportLevel      *ReportLevel      `json:"report_level,omitempty"`
	SetLevel         *SetLevel         `json:"set_level,omitempty"`

	RevokeCertificate *RevokeCertificate `json:"revoke_certificate,omitempty"`

	SetPower *SetPower `json:"set_power,omitempty"`
	SetPause *SetPause `json:"set_pause,omitempty"`

	KeepVariables *KeepVariables `json:"keep_variables,omitempty"`
	ReportHealth  *ReportHealth  `json:"report_health,omitempty"`

	HoldDrill *HoldDrill `json:"hold_drill,omitempty"`
	TakeDrill *TakeDrill `json:"take_drill,omitempty"`
	EndDrill  *EndDrill  `json:"end_drill,omitempty"`

	SaveHost        *SaveHost        `json:"save_host,omitempty"`
	ReportReplica   *ReportReplica   `json:"report_replica,omitempty"`
	UseReplica      *UseReplica      `json:"use_replica,omitempty"`
	RequestSnapshot *RequestSnapshot `json:"request_snapshot,omitempty"`
}

// SetMaintenance takes a host out of service (its guests are drained) or back.
// Force does so although no quorum is left in service, and needs the role
// ENGINEER; it counts where the order is admitted and changes nothing in the state.
type SetMaintenance struct {
	Host   string `json:"host"`
	On     bool   `json:"on"`
	Reason string `json:"reason,omitempty"`
	Force  bool   `json:"force,omitempty"`
}

// Assign makes To the owner of a guest that runs nowhere else, under a new
// epoch: a first start, a takeover, or a restart in place. Epoch is
// Guest.Epoch as the proposer knew it. While To itself is in MayRun only To
// may propose it (it alone knows that its former copy is dead).
// The state determines the cause: see State.NextStartCause. Reason is free text.
type Assign struct {
	Guest  string `json:"guest"`
	To     string `json:"to"`
	Epoch  uint64 `json:"epoch"`
	Reason string `json:"reason"`
}

// BeginMove starts a planned move. Epoch is Guest.Epoch as the proposer knew
// it. Force goes on although a partner of the redundancy group is not proved
// to be running; it needs the role ENGINEER.
type BeginMove struct {
	ID    string `json:"id"`
	Guest string `json:"guest"`
	To    string `json:"to"`
	Epoch uint64 `json:"epoch"`
	// Cause defaults to plan.CauseUser. Retry and Reason are as in Move.
	Cause  plan.Cause `json:"cause,omitempty"`
	Retry  bool       `json:"retry,omitempty"`
	Reason string     `json:"reason"`
	Force  bool       `json:"force,omitempty"`
	// BesidePartner: the guest leaves a failing host for one that its partner is on.
	BesidePartner bool `json:"beside_partner,omitempty"`
	// Generation is State.Landscape on which the leader decided; 0 for a person's order. An
	// entry can wait in the log of a leader that is cut off until it leads again: by then the
	// drain may be over, and nobody wants the move any more.
	Generation uint64 `json:"generation,omitempty"`
}

// MoveID is the id of the move that takes a guest to that epoch: no two moves
// share one, on whichever host it is made up.
func MoveID(guest string, epoch uint64) string { return fmt.Sprintf("%s-%d", guest, epoch) }

// DestinationReady is the destination's word that its incoming copy and its
// gateway wait at Addresses.
type DestinationReady struct {
	ID        string   `json:"id"`
	Addresses []string `json:"addresses"`
}

// FinishMove ends a move. Moved comes from either side once the destination
// runs; every other outcome from the source only, and only when it has not
// sent COMMIT.
type FinishMove struct {
	ID      string  `json:"id"`
	Outcome Outcome `json:"outcome"`
	Reason  string  `json:"reason"`
}

// MoveInDoubt is the source's word that it sent COMMIT and heard no RUNNING.
type MoveInDoubt struct {
	ID     string `json:"id"`
	Reason string `json:"reason"`
}

// ReportStopped is a host's own word that no copy of the guest with an epoch
// up to Epoch exists on it, and that it will never create one.
type ReportStopped struct {
	Host   string `json:"host"`
	Guest  string `json:"guest"`
	Epoch  uint64 `json:"epoch"`
	Reason string `json:"reason"`
	// StartFailed: the guest could not be started there.
	StartFailed bool `json:"start_failed,omitempty"`
}

// Proof that a host's copies are dead without the host's own word.
type Proof string

const (
	DelayElapsed Proof = "failover-delay"    // the whole waiting period has passed
	FencedOff    Proof = "fenced-power-read" // a fence device read back that the power is off
	// ConfirmedOff: a person said that the host is switched off or unplugged.
	ConfirmedOff Proof = "confirmed-by-user"
)

// HostGone clears a host out of MayRun on proof. Copies names the epoch of
// each guest's copy that the proof covers; newer ones are left alone. It must
// be proposed to the leader's own log and never be forwarded: what it says was
// true while that leader withheld the host's lease.
type HostGone struct {
	Host      string            `json:"host"`
	Proof     Proof             `json:"proof"`
	Instances map[string]uint64 `json:"instances"`
	Detail    string            `json:"detail"`
}

// Code classifies a refusal.
type Code string

const (
	Stale                 Code = "stale"                  // the epoch or move is no longer the present one
	NotFound              Code = "not-found"              // no such host, guest or move
	Malformed             Code = "malformed"              // the command itself is wrong
	AlreadyExists         Code = "already-exists"         // the guest runs on that host
	Moving                Code = "moving"                 // the guest is being moved
	NotInService          Code = "not-in-service"         // the host takes no guests
	AntiAffinity          Code = "anti-affinity"          // a partner of the redundancy group is on that host
	PartnerMoving         Code = "partner-moving"         // a partner is being moved
	PartnerDown           Code = "partner-down"           // a partner is not proved to be running
	MayStillRun           Code = "may-still-run"          // another host has not been proved stopped
	NotRunning            Code = "not-running"            // the guest does not run, so it cannot be moved
	InsufficientResources Code = "insufficient-resources" // not enough memory for guests
	WrongHypervisor       Code = "wrong-hypervisor"       // the guest is made for another hypervisor
	NotAllowed            Code = "not-allowed"            // the role or host may not give this command
	DiskElsewhere         Code = "disk-elsewhere"         // what the guest wrote is on another host
	HostDevice            Code = "host-device"            // the guest has a device of its host
	LimitExceeded         Code = "limit-exceeded"         // a bound of State is reached
	NoQuorum              Code = "no-quorum"              // too few hosts would be left to decide anything
	UpdateRequired        Code = "update-required"        // some host's release does not know the command
	Unhealthy             Code = "unhealthy"              // the host takes no guests before its hardware is well
	Busy                  Code = "busy"                   // another drill has the site
)

// Result is the answer to a Command. When Code is not "", nothing but Index
// has changed, and Text says why and what can be done.
type Result struct {
	Version int    `json:"version"`
	Code    Code   `json:"code,omitempty"`
	Text    string `json:"text,omitempty"`
	// Index is State.Index after the command.
	Index uint64 `json:"index"`
	// Epoch given out by Assign or BeginMove.
	Epoch uint64 `json:"epoch,omitempty"`
}

// OK tells whether the command was carried out.
func (r Result) OK() bool { return r.Code == "" }

// Err is nil for a carried-out command and the Refusal otherwise.
func (r Result) Err() error {
	if r.OK() {
		return nil
	}
	return &Refusal{r.Code, r.Text}
}

// Refusal is the error of a command that was refused.
type Refusal struct {
	Code Code
	Text string
}

func (e *Refusal) Error() string { return "refused: " + e.Text }
