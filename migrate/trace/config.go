package trace

import (
	"fmt"

	"bumpless/migrate/gatewayapi"
)

// Config is what a recording of a guest's writes needs. Zero values of the tuning
// fields take the defaults that are named.
type Config struct {
	Guest string
	QMP   string // path of the monitor socket set aside for gateways
	Path  string // of the trace, which is written at the end
	// Ms from the end of the first pass over the guest's memory.
	Ms         int
	IntervalMs int    // 100 when 0: how often dirty pages are looked for
	RAMBytes   uint64 // bounds the guest's RAM; 64 GiB when 0
	TimeoutS   int    // of it all; 60 and twice the length when 0
}

// Recorded is the outcome of a complete recording.
const Recorded gatewayapi.Outcome = "recorded"

// MaxMs bounds a recording's length.
const MaxMs = 600_000

// Defaults fills in what is not set, and checks the rest.
func (c *Config) Defaults() error {
	if c.IntervalMs == 0 {
		c.IntervalMs = 100
	}
	if c.RAMBytes == 0 {
		c.RAMBytes = gatewayapi.DefaultRAMBytes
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
