package gatewayapi

import "fmt"

// TraceConfig is what a recording of a guest's writes needs. Zero values of the tuning
// fields take the defaults that are named.
type TraceConfig struct {
	Guest string `json:"guest"`
	QMP   string `json:"qmp"`  // path of the monitor socket set aside for gateways
	Path  string `json:"path"` // of the trace, which is written at the end
	// Ms from the end of the first pass over the guest's memory.
	Ms         int    `json:"ms"`
	IntervalMs int    `json:"interval_ms"` // 100 when 0: how often dirty pages are looked for
	RAMBytes   uint64 `json:"ram_bytes"`   // bounds the guest's RAM; 64 GiB when 0
	TimeoutS   int    `json:"timeout_s"`   // of it all; 60 and twice the length when 0
}

// MaxTraceMs bounds a recording's length.
const MaxTraceMs = 600_000

// Defaults fills in what is not set, and checks the rest.
func (c *TraceConfig) Defaults() error {
	if c.IntervalMs == 0 {
		c.IntervalMs = 100
	}
	if c.RAMBytes == 0 {
		c.RAMBytes = DefaultRAMBytes
	}
	if c.TimeoutS == 0 {
		c.TimeoutS = 60 + 2*c.Ms/1000
	}
	switch {
	case c.Ms < 100 || c.Ms > MaxTraceMs:
		return fmt.Errorf("trace of guest %s: %d ms, want 100 to %d", c.Guest, c.Ms, MaxTraceMs)
	case c.IntervalMs < 1 || c.IntervalMs > 60_000:
		return fmt.Errorf("trace of guest %s: interval_ms %d, want 1 to 60000", c.Guest, c.IntervalMs)
	}
	return nil
}
