package migratorapi

// Phase is a phase of a move.
type Phase string

// The phases of a move, from first to last.
const (
	Connecting Phase = "connect"
	Streaming  Phase = "stream"
	AskingStop Phase = "about-to-stop"
	Stopped    Phase = "stop"
	Draining   Phase = "drain"
	Loading    Phase = "load"
	AtReady    Phase = "ready"
	Committed  Phase = "commit"
	Unanswered Phase = "unanswered" // the move is committed, but the destination has not confirmed it
	Running    Phase = "running"
	Rollback   Phase = "rollback"
	Resumed    Phase = "resumed" // the guest runs at the source again
)

// AskingDisks is the phase of an event that asks the daemon for its part in handing over the local disks. The daemon
// answers with the command "disks", whose Reason is empty if it succeeded. The move's phase does not change.
const AskingDisks Phase = "disks"

// Event is a progress report from the migrator to its daemon. AtMs is the time since the move began.
type Event struct {
	Phase           Phase    `json:"phase"`
	AtMs            float64  `json:"at_ms"`
	Addresses       []string `json:"addresses,omitempty"`         // where the destination listens
	Unreachable     string   `json:"unreachable,omitempty"`       // destination addresses that failed, with reasons
	FlashError      string   `json:"flash_error,omitempty"`       // why the source cannot open SourceConfig.Flash
	ResumeLatencyMs int      `json:"resume_latency_ms,omitempty"` // budget reserved for it; set in phase Stopped
	Pass            *Pass    `json:"pass,omitempty"`
	Result          *Result  `json:"result,omitempty"` // set in the last event
	// Standby replaces Pass until the source of a standby receives the command "move". It comes about once a second.
	Standby *StandbyReport `json:"standby,omitempty"`
}

// StandbyReport describes the state and the cost of a standby.
type StandbyReport struct {
	// Warm is true if the first copy is complete and a move could stop the guest within its budget.
	Warm          bool    `json:"warm"`
	CopiedPercent int     `json:"copied_percent"` // progress of the first copy
	LagBytes      int64   `json:"lag_bytes"`      // modified memory that the destination does not have yet
	LagMs         float64 `json:"lag_ms"`         // time to send LagBytes
	// MoveMs estimates the time from the command "move" until the guest runs at the destination.
	MoveMs        float64 `json:"move_ms"`
	LinkBytesPerS float64 `json:"link_bytes_per_s"` // recent traffic in both directions
	CPUPercent    float64 `json:"cpu_percent"`      // recent CPU use of the source's migrator; 100 is one core
}

// Pass holds the statistics of one pass over the guest's memory.
type Pass struct {
	Number uint32 `json:"number"`
	// AllSentOnce is true if every page has been sent or postponed by the policy, and the destination has confirmed the
	// sent pages.
	AllSentOnce bool `json:"all_sent_once"`
	// FirstPassMs is the time from the start of the move until every page was sent or postponed; 0 until then.
	FirstPassMs   float64 `json:"first_pass_ms,omitempty"`
	Pages         int     `json:"pages"`
	HeldBytes     int64   `json:"held_bytes"`
	QueuedBytes   int64   `json:"queued_bytes"`
	LinkBytes     int64   `json:"link_bytes"`
	LinkBytesPerS float64 `json:"link_bytes_per_s"`
	Ratio         float64 `json:"ratio"`
	EstimateMs    float64 `json:"estimate_ms"`
	// KeptBytesPerS is the bandwidth kept free for other traffic, summed over all rate-limited LANs.
	KeptBytesPerS float64 `json:"kept_bytes_per_s,omitempty"`
}

// Command is a line that the daemon sends to the migrator after the configuration.
type Command struct {
	// Command is "go" or "no" (to a request to stop the guest), "disks", "abort", "runs", "move" (to the source of a
	// standby), or "on" (tests).
	Command string `json:"command"`
	Reason  string `json:"reason"`
	// Source is the argument of "move". It replaces the standby's budget, margin, resume latency, expected downtime,
	// timeout, pass interval, CommitAgain and PauseAt, and it can set AskToStop. Move must be the standby's. The other
	// fields are ignored.
	Source *SourceConfig `json:"source,omitempty"`
}
