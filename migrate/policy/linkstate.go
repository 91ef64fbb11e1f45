package policy

import "time"

// LinkState describes the progress of a move and the load on its network link. Policies use it to decide whether to
// send a page now or later.
type LinkState struct {
	Pass          uint32
	Now           time.Duration // since the move began
	QueuedBytes   int64         // content that waits for the link, uncompressed
	Ratio         float64       // bytes sent / bytes of content
	LinkBytesPerS float64       // 0: not measured yet
	Interval      time.Duration // minimum time from one pass over guest memory to the next

	// Resting is true for a standby after its first copy. Page.Heat and RestBytes then replace Policy.Release.
	Resting   bool
	RestBytes int64 // see Situation.RestBytes
}

// Backlog returns the time that the link needs to send the queue, or one Interval if the link has not been measured.
func (m LinkState) Backlog() time.Duration {
	if m.LinkBytesPerS <= 0 {
		return m.Interval
	}
	return time.Duration(float64(m.QueuedBytes) * m.Ratio / m.LinkBytesPerS * float64(time.Second))
}

// Idle reports whether the link will have sent all queued pages within half of the interval between two passes over
// guest memory. Sending another page then delays nothing.
func (m LinkState) Idle() bool { return m.Backlog() < m.Interval/2 }
