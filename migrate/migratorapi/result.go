package migratorapi

import (
	"errors"
	"fmt"
	"time"
)

// Outcome describes how a move, or the recording of a guest's memory writes (package trace), ended.
type Outcome string

// The outcomes of a move.
const (
	Moved      Outcome = "moved"       // the guest runs at the destination
	RolledBack Outcome = "rolled-back" // the guest was stopped and runs at the source again
	Refused    Outcome = "refused"     // the guest was never stopped and keeps running at the source
	Failed     Outcome = "failed"      // the guest was never stopped; an error ended the move
	InDoubt    Outcome = "in-doubt"    // the move was committed, but the destination has not confirmed it
)

// Result is the result of a move. The destination sets only Outcome, Reason, TotalS, LinkBytes and WrittenBytes.
type Result struct {
	Outcome Outcome `json:"outcome"`
	Reason  string  `json:"reason,omitempty"`
	// LinkBroke is true if the move failed because a connection broke or stalled, and another LAN is configured.
	LinkBroke       bool    `json:"link_broke,omitempty"`
	Policy          string  `json:"policy,omitempty"`
	BudgetMs        int     `json:"budget_ms,omitempty"`
	ResumeLatencyMs int     `json:"resume_latency_ms,omitempty"` // reserved from the budget
	EstimateMs      float64 `json:"estimate_ms"`
	FixedMs         int     `json:"fixed_ms,omitempty"`   // expected downtime without pages and round trips
	DevicesMs       int     `json:"devices_ms,omitempty"` // SourceConfig.DevicesMs
	StopMs          float64 `json:"stop_ms"`              // from stopping the guest until it ran again
	TotalS          float64 `json:"total_s"`
	LinkBytes       int64   `json:"link_bytes"` // both ways, TLS included
	RAMBytes        uint64  `json:"ram_bytes"`
	// Standby is true if the move has taken a standby over, whose work the figures leave out.
	Standby bool `json:"standby,omitempty"`
	// WrittenBytes is the amount of guest RAM that the destination wrote directly into the guest's memory file instead
	// of passing it through QEMU.
	WrittenBytes int64 `json:"written_bytes,omitempty"`
	// ReadBytes is the amount of guest RAM that the source read directly from the guest's memory file instead of taking
	// it from QEMU's migration stream.
	ReadBytes   int64  `json:"read_bytes,omitempty"`
	DigestEqual bool   `json:"digest_equal"`
	Passes      uint32 `json:"passes"`
	// Loading is true if the move was rolled back at the deadline while the destination, which had received all data,
	// was loading the devices.
	Loading bool `json:"loading,omitempty"`
	// Parts holds the time at which each step of the downtime ended, in ms since the guest's stop was requested. A step
	// that was not reached has 0.
	Parts StopParts `json:"parts"`
}

// StopParts breaks the downtime into steps. Each field is in milliseconds since T0, when the guest's stop was
// requested.
type StopParts struct {
	StoppedMs float64 `json:"stopped_ms"` // QEMU confirmed the stop
	// MirrorMs is when the source had given up the guest's local disks, or 0 if it has none.
	MirrorMs  float64 `json:"mirror_ms,omitempty"`
	RAMEndMs  float64 `json:"ram_end_ms"` // the last page was read
	TailMs    float64 `json:"tail_ms"`    // the device state was read
	DrainedMs float64 `json:"drained_ms"` // everything was written to the link
	ReadyMs   float64 `json:"ready_ms"`   // the destination reported that it had loaded the guest
	CommitMs  float64 `json:"commit_ms"`  // the source committed the move
	RunningMs float64 `json:"running_ms"` // the destination confirmed that the guest runs
}

// Ms converts a duration to milliseconds, the unit of events and results.
func Ms(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// refusal is an error that makes a move count as Refused rather than Failed. Nothing is broken, but the move is not
// possible as requested, so a retry would end the same way.
type refusal struct{ error }

// Refuse wraps reason so that a move that ends with it counts as Refused.
func Refuse(reason error) error { return refusal{reason} }

// IsRefusal reports whether a move that ends with err is Refused rather than Failed.
func IsRefusal(err error) bool { return errors.As(err, new(refusal)) }

// CheckRAM returns a refusal if the guest has more RAM than the limit set by its daemon. Both values are in bytes.
func CheckRAM(size, bound uint64) error {
	if size <= bound {
		return nil
	}
	return Refuse(fmt.Errorf("the guest has %d MiB of RAM, video memory and ROMs included, and %d MiB are allowed; "+
		"check that memory_mib matches the size that the guest was started with", (size+1<<20-1)>>20, bound>>20))
}
