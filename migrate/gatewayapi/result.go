package gatewayapi

import (
	"errors"
	"fmt"
	"time"
)

// Outcome of a move, or of a recording.
type Outcome string

// Outcomes.
const (
	Moved      Outcome = "moved"       // the destination runs
	RolledBack Outcome = "rolled-back" // was stopped, runs on at the source
	Refused    Outcome = "refused"     // was never stopped, runs on at the source
	Failed     Outcome = "failed"      // was never stopped; the move could not go on
	InDoubt    Outcome = "in-doubt"    // COMMIT was sent, RUNNING did not come back
)

// Result of a move. The destination fills Outcome, Reason, TotalS, LinkBytes and
// WrittenBytes only.
type Result struct {
	Outcome Outcome `json:"outcome"`
	Reason  string  `json:"reason,omitempty"`
	// LinkBroke: it failed because a connection broke or did not get through, and
	// there was another LAN.
	LinkBroke       bool    `json:"link_broke,omitempty"`
	Policy          string  `json:"policy,omitempty"`
	BudgetMs        int     `json:"budget_ms,omitempty"`
	ResumeLatencyMs int     `json:"resume_latency_ms,omitempty"` // of the guest, kept of the budget
	EstimateMs      float64 `json:"estimate_ms"`
	FixedMs         int     `json:"fixed_ms,omitempty"`   // of EstimateMs: beside pages and round trips
	DevicesMs       int     `json:"devices_ms,omitempty"` // SourceConfig.DevicesMs
	StopMs          float64 `json:"stop_ms"`              // T0 to RUNNING, or to the source's own resume
	TotalS          float64 `json:"total_s"`
	LinkBytes       int64   `json:"link_bytes"`           // both ways, TLS included
	DiskBytes       int64   `json:"disk_bytes,omitempty"` // both ways, beside LinkBytes
	RAMBytes        uint64  `json:"ram_bytes"`
	// WrittenBytes of guest RAM that the destination's gateway wrote itself, and not
	// through QEMU's stream.
	WrittenBytes int64 `json:"written_bytes,omitempty"`
	// ReadBytes of guest RAM that the source's gateway read itself, when they were
	// sent.
	ReadBytes   int64  `json:"read_bytes,omitempty"`
	DigestEqual bool   `json:"digest_equal"`
	Passes      uint32 `json:"passes"`
	// Loading: it was rolled back at the deadline, when the destination had everything and was
	// loading the devices.
	Loading bool `json:"loading,omitempty"`
	// Parts of the stop, in ms since T0; 0: not reached.
	Parts StopParts `json:"parts"`
}

// StopParts says where the pause went, in milliseconds since T0.
type StopParts struct {
	StoppedMs float64 `json:"stopped_ms"` // QEMU confirmed the stop
	// MirrorMs: the local disks were handed over; 0 without any.
	MirrorMs  float64 `json:"mirror_ms,omitempty"`
	RAMEndMs  float64 `json:"ram_end_ms"` // the last page was read
	TailMs    float64 `json:"tail_ms"`    // the device state was read
	DrainedMs float64 `json:"drained_ms"` // everything was written to the link
	ReadyMs   float64 `json:"ready_ms"`   // READY came
	CommitMs  float64 `json:"commit_ms"`  // COMMIT was sent
	RunningMs float64 `json:"running_ms"` // RUNNING came
}

// Ms is a duration in milliseconds, as events and results give it.
func Ms(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// refusal is why a move is Refused, at either end, although the link and both
// hypervisors are well: it would end the same way again.
type refusal struct{ error }

// Refuse marks the reason of a move that is Refused.
func Refuse(why error) error { return refusal{why} }

// IsRefusal tells whether a move that ends with the error is Refused, and not Failed.
func IsRefusal(err error) bool { return errors.As(err, new(refusal)) }

// CheckRAM refuses a guest that has more RAM than its daemon said, in bytes.
func CheckRAM(has, bound uint64) error {
	if has <= bound {
		return nil
	}
	return Refuse(fmt.Errorf("the guest has %d MiB of RAM, video memory and ROMs included, and %d MiB are allowed: does memory_mib say what it was started with?", (has+1<<20-1)>>20, bound>>20))
}
