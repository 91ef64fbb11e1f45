package policy

import "time"

// Timing of passes and of the stop. Package move follows these values, and package replay models them.
const (
	// AskPatience is how long the next pass waits for the daemon's answer, which usually takes
	// milliseconds.
	AskPatience = 20 * time.Millisecond
	// StopAllowance is the expected time from a decision to the stop, during which the guest keeps writing. It covers
	// the usual response times of the daemon and QEMU.
	StopAllowance = 10 * time.Millisecond

	// QuietPass is the longest pass of a guest that counts as quiet, about 1000 pages. A quiet guest's next pass starts
	// as soon as the destination has all pages. For a busy guest, that would send its pages one extra time.
	QuietPass = 4 * time.Millisecond

	// See InOrder.
	inOrderAtLeast = 150 * time.Millisecond
	inOrderAtMost  = time.Second

	shortestPass = 50 * time.Millisecond
	passShare    = 2 // passes may take 1/passShare of the time
)

// PassInterval returns the time from the start of a pass that lasted took to the start of the next pass. An idle
// guest's passes take 2 ms, so frequent passes are cheap and end the move sooner. Passes that wait for the link get the
// interval longest.
//
// If a guest writes constantly, a pass grows with the time since the previous pass. Fewer passes therefore save
// nothing, and leave more pages unsent when the guest is stopped. A guest that rewrites 48 MiB every half second was
// stopped for 158 ms when passes took a fifth of the time, and for 61 ms when they took half.
func PassInterval(longest, took time.Duration) time.Duration {
	return min(longest, max(shortestPass, passShare*took))
}

// InOrder reports whether the first pass should still be read sequentially at the link's rate, instead of being read
// ahead. Reading ahead avoids sending pages that are rewritten in the meantime, but costs CPU time. It would lengthen a
// pass that is short or CPU-bound.
//
// The pass stays sequential until the link has been the bottleneck (linkBusy) for inOrderAtLeast; at 1 Gbit/s, mere
// bursts last 0.1 s. After that, it stays sequential only if its progress (brought of all pages) predicts that it ends
// within inOrderAtMost. A move never switches back from reading ahead.
func InOrder(since time.Duration, brought, all int, linkBusy time.Duration) bool {
	if linkBusy < inOrderAtLeast || brought >= all {
		return true
	}
	return since <= inOrderAtMost && since*time.Duration(all) <= inOrderAtMost*time.Duration(brought)
}
