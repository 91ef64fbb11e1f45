package gatewayapi

// Phase is a phase of a move.
type Phase string

// The phases of a move, from first to last.
const (
	Connecting Phase = "connect"
	Mirroring  Phase = "mirror" // only if the guest has local disks
	Streaming  Phase = "stream"
	AskingStop Phase = "about-to-stop"
	Stopped    Phase = "stop"
	Draining   Phase = "drain"
	Loading    Phase = "load"
	AtReady    Phase = "ready"
	Committed  Phase = "commit"
	Unanswered Phase = "unanswered" // the link broke after COMMIT
	Running    Phase = "running"
	Rollback   Phase = "rollback"
	Resumed    Phase = "resumed" // the guest runs at the source again
)

// Event is a progress report from a gateway. AtMs is the time since the gateway started.
type Event struct {
	Phase           Phase    `json:"phase"`
	AtMs            float64  `json:"at_ms"`
	Addresses       []string `json:"addresses,omitempty"`         // where the destination listens
	Unreachable     string   `json:"unreachable,omitempty"`       // destination addresses that failed, with reasons
	ResumeLatencyMs int      `json:"resume_latency_ms,omitempty"` // with Stopped: the part of the budget reserved
	Pass            *Pass    `json:"pass,omitempty"`
	Result          *Result  `json:"result,omitempty"` // set in the last event
}

// Pass holds the statistics of one pass over the guest's memory.
type Pass struct {
	Number uint32 `json:"number"`
	// AllSentOnce is true if every page has been sent or is held back, and the destination has answered since then.
	AllSentOnce bool `json:"all_sent_once"`
	// FirstPassMs is the time from the start of the move until every page was sent or held back; 0 until then.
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

// Command is a line that the daemon sends to the gateway after the configuration.
type Command struct {
	Command string `json:"command"` // go, no, abort, runs; on, for tests
	Reason  string `json:"reason"`
}
