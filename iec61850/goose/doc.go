// Package goose encodes, decodes, publishes and subscribes to GOOSE (IEC 61850-8-1). It does no I/O, and the caller
// passes in frames and times. Package iec61850/ether has the sockets.
//
// A publisher sends a new state immediately, and then repeats it indefinitely at intervals that double from T1 up to
// T0. Each frame states how long it is valid (timeAllowedToLive). A subscriber that receives nothing for that long has
// lost the stream. Two counters number the frames:
//
//	stNum  counts state changes             1, 2, 3, …  (rolls over to 1)
//	sqNum  counts repetitions of a state    0, 1, 2, …
//
// Real devices deviate from the standard in many small ways. Their frames are still decoded, and Frame.Deviations lists
// the violations.
package goose
