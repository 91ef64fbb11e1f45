// Package deadline checks whether the GOOSE and Sampled Values streams of guests and their partners arrive on time.
// It does no I/O. The caller passes in frames and times from a monotonic clock.
//
// A GOOSE stream is late when no frame has arrived for its timeAllowedToLive or for 1.5 times its MaxTime, whichever
// is shorter. On relays in service timeAllowedToLive is 3 to 40 s, which alone is too long for decisions about
// protection. The stream is lost when timeAllowedToLive has expired, because its subscribers then give up on it.
// A Sampled Values stream is late when samples are missing.
//
// A receiver that was starved of CPU must not blame the publisher. The caller reports up to what time it has
// processed all frames, and for how long it could not run. That time is subtracted from a gap in the stream. If the
// deadline is exceeded only without this correction, the state is Unknown, not Late.
package deadline
