package policy

import "time"

// Timing of the passes over guest memory and of the guest's stop. Package move follows these values, and package replay
// models them.
const (
	// AskPatience is how long a move waits for the daemon's permission to stop the guest before it continues with
	// another pass over memory. The answer usually takes milliseconds.
	AskPatience = 20 * time.Millisecond
	// StopAllowance is the expected time from the decision to stop the guest until it is stopped. The guest keeps
	// writing during that time. The value covers the usual response times of the daemon and QEMU.
	StopAllowance = 10 * time.Millisecond

	// A guest counts as quiet if a pass over its modified pages takes less than QuietPass, which is about 1000 pages. A
	// quiet guest's next pass starts early, as soon as the destination has all pages. For a busy guest, an early pass
	// would only send its pages one extra time.
	QuietPass = 4 * time.Millisecond

	// Time limits for deciding whether to keep reading the guest's memory at the link's rate; see InOrder.
	inOrderAtLeast = 150 * time.Millisecond
	inOrderAtMost  = time.Second

	shortestPass = 50 * time.Millisecond
	passShare    = 2 // reading modified pages may take up to 1/passShare of the time
)

// PassInterval returns the time from the start of one pass over the guest's modified pages to the start of the next.
// took is the duration of the last pass, and longest is the upper limit. An idle guest's passes take 2 ms, so frequent
// passes are cheap and end the move sooner. Passes that are slowed by a busy link get the longest interval.
//
// If a guest writes constantly, a pass grows with the time since the previous pass. Fewer passes therefore save
// nothing, and leave more pages unsent when the guest is stopped. A guest that rewrites 48 MiB every half second was
// stopped for 158 ms when passes took a fifth of the time, and for 61 ms when they took half.
func PassInterval(longest, took time.Duration) time.Duration {
	return min(longest, max(shortestPass, passShare*took))
}

// InOrder reports whether QEMU's first pass over guest memory should still be read only as fast as the link sends it.
// The alternative is to read ahead: finish the pass at once and read each page again when it is sent. That avoids
// sending pages that are rewritten in the meantime, but costs CPU time, so it would lengthen a pass that is short or
// limited by the CPU.
//
// linkBusy is how long the link has been the bottleneck. The result is true until that reaches inOrderAtLeast, because
// at 1 Gbit/s mere bursts last 0.1 s. After that, it is true only if the progress so far (brought of total pages in the
// elapsed time) predicts that the pass ends within inOrderAtMost. A move never switches back from reading ahead.
func InOrder(elapsed time.Duration, brought, total int, linkBusy time.Duration) bool {
	if linkBusy < inOrderAtLeast || brought >= total {
		return true
	}
	return elapsed <= inOrderAtMost && elapsed*time.Duration(total) <= inOrderAtMost*time.Duration(brought)
}
