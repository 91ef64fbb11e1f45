package agent

import (
	"strconv"
	"time"

	"bumpless/ha/replicated"
)

// Action is an operation that the agent asks the daemon to perform. Every action is idempotent. The daemon may drop
// an action while another action with the same key is still in progress.
type Action interface {
	// Key identifies the action. Actions with equal keys have the same effect.
	Key() string
}

// AskLease sends a lease request to the leader, even if this host is the leader. The daemon delivers the response as
// a LeaseReply with the same AskedAt.
type AskLease struct {
	AskedAt time.Duration
	// WatchdogTimeout must reach the leader as LeaseRequested.WatchdogTimeout.
	WatchdogTimeout time.Duration
	// Applied is the ID of the Raft log whose state this host has applied. It must reach the leader as
	// LeaseRequested.Applied.
	Applied string
}

// GrantLease grants the lease request of Host. Only the leader emits it. Index must reach the requesting host as
// LeaseReply.Index, because that host starts no guest before it has applied the Raft log up to that index.
type GrantLease struct {
	Host    string
	AskedAt time.Duration
	Index   uint64
	// Terms are the conditions of the granted lease. The daemon must deliver them to the requesting host as
	// LeaseReply.Terms.
	Terms Terms
	// Log is the Raft log under which the lease is granted. The daemon must deliver it as LeaseReply.Log.
	Log replicated.Lineage
}

// RefuseLease rejects the lease request of Host. Only the leader emits it.
type RefuseLease struct {
	Host    string
	AskedAt time.Duration
	Why     string
}

// StartGuest creates an instance of the guest, unless the clock has passed NotAfter (the end of the lease) or another
// process of the guest exists on this host. The daemon reads the clock while it holds the lock by which the watchdog
// process sees that a start is in progress (see Scan). It always responds with GuestStarted.
type StartGuest struct {
	Guest    string
	Epoch    uint64
	NotAfter time.Duration
}

// KillGuest sends SIGKILL to every process of the guest on this host whose epoch is at most Epoch, regardless of its
// status, and to the guest's migrator. A later GuestsObserved confirms the result.
type KillGuest struct {
	Guest string
	Epoch uint64
	Why   string
	// Fault is set if the instance is killed because it has failed.
	Fault replicated.FaultKind
}

// PrepareIncoming creates the incoming instance and its migrator on the destination of a move, unless the
// clock has passed NotAfter. The daemon responds with GuestStarted, followed by IncomingReady or MoveResult.
type PrepareIncoming struct {
	Move     replicated.Move
	NotAfter time.Duration
}

// ExpectMove notifies the source of a move that the destination is being prepared. RunMove follows only if that
// succeeds, so any work that the daemon does in advance must be harmless without it.
type ExpectMove struct {
	Move  replicated.Move
	Epoch uint64 // epoch of the instance that runs on this host
}

// RunMove starts the source's migrator for the instance with the given epoch and connects it to
// Move.Addresses. The daemon responds with MoveAsksToStop and MoveResult.
type RunMove struct {
	Move  replicated.Move
	Epoch uint64
	// TakesOver is true if RunStandby has started the process, which must now move the guest. The daemon then starts no
	// other process. If it finds none, it responds with MoveResult.
	TakesOver bool
}

// AllowStop permits the source's migrator to stop the guest. It is the response to MoveAsksToStop.
type AllowStop struct{ Move string }

// AbortMove terminates this host's migrator for the move, if there is one. The daemon must wait until that
// process has exited, and only then check the commit file that shows whether the guest was handed over, because a
// running process could still hand it over. The daemon always responds with MoveResult.
type AbortMove struct {
	Move string
	Why  string
}

// ResumeSource resumes (QMP `cont`) the paused instance with the given epoch. The agent emits it only if no migrator
// of the move is alive on this host and the instance is allowed to run. The daemon must check the clock before
// every attempt and give up after NotAfter, because by then the next move of the instance may have started.
type ResumeSource struct {
	Guest    string
	Epoch    uint64
	Move     string // ID of the move that left the instance paused
	NotAfter time.Duration
}

// Propose submits Command to the Raft log through the leader. If LocalOnly is set, the command is appended only if
// this host is the leader, and is never forwarded.
type Propose struct {
	ProposalKey string
	Command     replicated.Command
	LocalOnly   bool
}

func (a AskLease) Key() string        { return "ask-lease/" + a.AskedAt.String() }
func (a GrantLease) Key() string      { return "grant-lease/" + a.Host + "/" + a.AskedAt.String() }
func (a RefuseLease) Key() string     { return "refuse-lease/" + a.Host + "/" + a.AskedAt.String() }
func (a StartGuest) Key() string      { return key("start", a.Guest, a.Epoch) }
func (a KillGuest) Key() string       { return key("kill", a.Guest, a.Epoch) }
func (a PrepareIncoming) Key() string { return "prepare/" + a.Move.ID }
func (a ExpectMove) Key() string      { return "expect/" + a.Move.ID }
func (a RunMove) Key() string         { return "run/" + a.Move.ID }
func (a AllowStop) Key() string       { return "allow-stop/" + a.Move }
func (a AbortMove) Key() string       { return "abort/" + a.Move }
func (a ResumeSource) Key() string    { return key("resume", a.Guest, a.Epoch) }
func (a Propose) Key() string         { return "propose/" + a.ProposalKey }

func key(kind, guest string, epoch uint64) string {
	return kind + "/" + guest + "/" + strconv.FormatUint(epoch, 10)
}
