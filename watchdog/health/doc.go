// Package health rates a host's hardware by its sensor readings.
//
//	Reading (of one source) -> Tracker.Evaluate -> Report: ok | degraded | failing | unknown
//
// Rules holds the default thresholds and their sources. The configuration can override them. A state gets worse after
// a threshold has been crossed for some time, and better after it has not been crossed for some time. This hysteresis
// keeps a value near a threshold from moving guests back and forth.
//
// The package does no I/O, and the caller passes in the time. Package sensors reads the hardware.
package health
