package trace

import (
	"fmt"

	"bumpless/migrate/migratorapi"
)

// Config configures a recording of a guest's memory writes. A tuning field that is zero gets the default given in its
// comment.
type Config struct {
	Guest string
	QMP   string // path of the QEMU monitor socket reserved for migrations
	Path  string // file to which the trace is written at the end
	// Ms is the length of the recording, counted from the end of the first pass over the guest's memory.
	Ms         int
	IntervalMs int    // interval between scans for dirty pages; default 100
	RAMBytes   uint64 // limit on the guest's RAM; default 64 GiB
	TimeoutS   int    // for the entire run; default 60 s plus twice the length
}

// Recorded is the outcome of a complete recording.
const Recorded migratorapi.Outcome = "recorded"

// MaxMs is the maximum length of a recording, in ms.
const MaxMs = 600_000

// Defaults fills in the unset fields and returns an error if a field is out of range.
func (c *Config) Defaults() error {
	if c.IntervalMs == 0 {
		c.IntervalMs = 100
	}
	if c.RAMBytes == 0 {
		c.RAMBytes = migratorapi.DefaultRAMBytes
	}
	if c.TimeoutS == 0 {
		c.TimeoutS = 60 + 2*c.Ms/1000
	}
	switch {
	case c.Ms < 100 || c.Ms > MaxMs:
		return fmt.Errorf("trace of guest %s: %d ms, want 100 to %d", c.Guest, c.Ms, MaxMs)
	case c.IntervalMs < 1 || c.IntervalMs > 60_000:
		return fmt.Errorf("trace of guest %s: an interval of %d ms, want 1 to 60000", c.Guest, c.IntervalMs)
	}
	return nil
}
