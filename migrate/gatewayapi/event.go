package gatewayapi

// Phase of a move, in order.
type Phase string

// Phases.
const (
	Connecting Phase = "connect"
	Mirroring  Phase = "mirror" // of local disks, if there are any
	Streaming  Phase = "stream"
	AskingStop Phase = "about-to-stop"
	Stopped    Phase = "stop"
	Draining   Phase = "drain"
	Loading    Phase = "load"
	AtReady    Phase = "ready"
	Committed  Phase = "commit"
	Unanswered Phase = "unanswered" // the link broke behind COMMIT
	Running    Phase = "running"
	Rollback   Phase = "rollback"
	Resumed    Phase = "resumed" // it runs on at the source
)

// Event is a line of progress. AtMs counts from the start of the gateway.
type Event struct {
	Phase           Phase    `json:"phase"`
	AtMs            float64  `json:"at_ms"`
	Addresses       []string `json:"addresses,omitempty"`         // of a destination that listens
	Unreachable     string   `json:"unreachable,omitempty"`       // addresses of it that its source goes on without, and why
	ResumeLatencyMs int      `json:"resume_latency_ms,omitempty"` // of Stopped: kept of the budget
	Pass            *Pass    `json:"pass,omitempty"`
	Result          *Result  `json:"result,omitempty"` // the last event
}

// Pass is what one pass over the guest's memory brought.
type Pass struct {
	Number      uint32 `json:"number"`
	AllSentOnce bool   `json:"all_sent_once"` // every page has been sent, or is held, and the destination has answered since
	// FirstPassMs after the move began every page had been sent, or was held; 0: not yet.
	FirstPassMs   float64 `json:"first_pass_ms,omitempty"`
	Pages         int     `json:"pages"`
	HeldBytes     int64   `json:"held_bytes"`
	QueuedBytes   int64   `json:"queued_bytes"`
	LinkBytes     int64   `json:"link_bytes"`
	LinkBytesPerS float64 `json:"link_bytes_per_s"`
	Ratio         float64 `json:"ratio"`
	EstimateMs    float64 `json:"estimate_ms"`
	// KeptBytesPerS is what is left to other traffic, of all LANs that have a rate limit.
	KeptBytesPerS float64 `json:"kept_bytes_per_s,omitempty"`
}

// Command is a line that a daemon says after the configuration.
type Command struct {
	Command string `json:"command"` // go, no, abort, runs; on, for tests
	Reason  string `json:"reason"`
}
