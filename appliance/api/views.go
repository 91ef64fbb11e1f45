package api

import (
	"context"
	"io"

	"bumpless/appliance/host/latency"
)

// LatencyRequest measures how late a host's CPUs wake up.
type LatencyRequest struct {
	Host    string `json:"host"`
	Seconds int    `json:"seconds"` // 1 to MaxLatencySeconds
}

// MaxLatencySeconds bounds a measurement.
const MaxLatencySeconds = 3600

// LatencyLine is a line about a measurement; the last one is Final, and has the result.
type LatencyLine struct {
	// Phase is measure, done, or error with its Reason.
	Phase  string        `json:"phase"`
	Reason string        `json:"reason,omitempty"`
	CPUs   []latency.CPU `json:"cpus,omitempty"`
	Final  bool          `json:"final,omitempty"`
}

// ViewBackend has what people look at from the command line alone.
type ViewBackend interface {
	// Latency calls tell for each line until the last one, or ctx ends.
	Latency(ctx context.Context, by Caller, r LatencyRequest, tell func(LatencyLine)) error
	// Screen returns what serves the stream, which speaks VNC (RFC 6143). It ends when the guest
	// leaves its host.
	Screen(ctx context.Context, by Caller, r GuestNameRequest) (func(io.ReadWriteCloser), error)
}
