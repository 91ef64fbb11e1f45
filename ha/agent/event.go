package agent

import (
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// Event is an input from the host's daemon to the agent. All times use the daemon's monotonic clock, which is also
// passed to Step as now.
type Event interface{ event() }

// Tick is the timer event. The daemon must send it at least once per Agent.TickInterval.
type Tick struct{}

// StateChanged delivers the latest cluster state. The agent ignores a state that is older than the one it has.
type StateChanged struct{ State replicated.State }

// LeadershipChanged reports whether this host is the Raft leader. The daemon sets Leader only after a Raft barrier,
// that is, after all entries of previous leaders have been applied and delivered with StateChanged.
type LeadershipChanged struct {
	Leader bool
	Term   uint64 // Raft term; the agent discards its leader state when the term changes
}

// LeaseRequested notifies the leader that Host has requested a lease. Verified is true if a quorum confirmed this
// leader after the request arrived. Index is the State.Index that the leader had applied at that confirmation.
type LeaseRequested struct {
	Host     string
	AskedAt  time.Duration // on the requesting host's clock; echoed in the response
	Verified bool
	Index    uint64
	// Sender and Hardware identify the requesting machine. See replicated.AdmitBoot.
	Sender   replicated.Identity
	Hardware []string
	Applied  string // see AskLease
	// WatchdogTimeout is the current timeout of the host's watchdog, or 0 if the host does not know it.
	WatchdogTimeout time.Duration
}

// LeaseReply is the response to AskLease. If the response is lost, the daemon sends no event.
type LeaseReply struct {
	AskedAt time.Duration // echo of AskLease.AskedAt
	Granted bool
	Index   uint64             // see GrantLease
	Why     string             // the reason, if the lease was refused
	Terms   Terms              // set if the lease was granted
	Log     replicated.Lineage // see GrantLease
}

// WatchdogPetted reports that the process that holds the watchdog has petted it.
type WatchdogPetted struct {
	NotAfter time.Duration // end of the latest lease under which the watchdog was petted (Verdict.Guards), or 0
	// Timeout is the timeout that the watchdog now uses.
	Timeout time.Duration
}

// Status is the run state of an instance as reported by its hypervisor.
type Status string

const (
	Running  Status = "running"
	Paused   Status = "paused"   // stopped, but can be resumed
	Incoming Status = "incoming" // is the destination of a move and has never run
	Unclear  Status = "unclear"  // the process is alive, but its monitor did not respond
	Panicked Status = "panicked" // halted by a panic of the guest's kernel, and cannot be resumed
)

// Observed describes one guest instance that was found on this host.
type Observed struct {
	Guest  string
	Epoch  uint64 // epoch of the instance, read from its run directory
	Status Status
	PID    int
	// RunsIsolated is true if the instance is flagged to keep running without a lease. See SetIsolation.
	RunsIsolated bool
	// StartedAlone is true if StartAlone created the instance.
	StartedAlone bool
}

// GuestsObserved lists every live hypervisor process on this host. The daemon must find them by scanning processes,
// not from its own records. Asked is the time at which the scan started. The daemon sends the event at startup and
// then at least once per Timing.Lease/4.
type GuestsObserved struct {
	Asked     time.Duration
	Instances []Observed
	// Unsaved lists the guests whose last instance on this host may have changed firmware state that the daemon has not
	// saved yet. A guest is listed from before its start until that save. The list is made after the scan.
	Unsaved []string
	// Killed holds, by guest, the epoch of an instance that the watchdog holder has killed because the lease had ended.
	// That may have happened before this daemon started. Each kill is reported once. The map is made after the scan.
	Killed map[string]uint64
}

// GuestStarted is the response to StartGuest, StartAlone and PrepareIncoming. If Err is "", the process exists.
// Otherwise no process exists.
type GuestStarted struct {
	Guest string
	Epoch uint64
	Err   string
	// NeverRan is true if the start failed before the guest could execute an instruction.
	NeverRan bool
	// DiskFault is set if the start failed because the host cannot use an image. It implies NeverRan.
	DiskFault *replicated.DiskFault
}

// IncomingReady is the response to PrepareIncoming once the destination's migrator is listening.
type IncomingReady struct {
	Move      string
	Addresses []string
}

// MoveAsksToStop reports that the source's migrator requests permission to stop the guest for the switchover.
type MoveAsksToStop struct{ Move string }

// MoveResult reports that a migrator on this host, on either side of a move, has finished. It is also the
// response to AbortMove. The daemon sends it only after the process has exited.
type MoveResult struct {
	Move string
	// Outcome is Moved if the destination has resumed the guest, or has confirmed that to the source. Otherwise it is
	// RolledBack, Refused or Failed.
	Outcome plan.Outcome
	// Committed is true if the commit file exists that the source writes before it hands the guest over. It is set only
	// on the source.
	Committed bool
	Why       string
}

// ProposalFailed reports that the command proposed under Key will never take effect, because Apply refused it or it
// never reached the Raft log. The daemon does not report a proposal whose result is unknown.
type ProposalFailed struct {
	Key  string
	Code replicated.Code // "" if the command never reached the Raft log
	Why  string
}

func (Tick) event()              {}
func (StateChanged) event()      {}
func (LeadershipChanged) event() {}
func (LeaseRequested) event()    {}
func (LeaseReply) event()        {}
func (WatchdogPetted) event()    {}
func (GuestsObserved) event()    {}
func (GuestStarted) event()      {}
func (IncomingReady) event()     {}
func (MoveAsksToStop) event()    {}
func (MoveResult) event()        {}
func (ProposalFailed) event()    {}

// MovesMeasured delivers the cost of each guest's recent moves, by guest name. The costs are not part of the cluster
// state. They are computed from the move records that every host keeps.
type MovesMeasured struct{ Costs map[string]plan.MoveCost }

func (MovesMeasured) event() {}
