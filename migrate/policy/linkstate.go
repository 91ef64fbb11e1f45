package policy

import "time"

// LinkState is the state of the move and its link that Hold and Release can use.
type LinkState struct {
	Pass          uint32
	Now           time.Duration // since the move began
	QueuedBytes   int64         // content that waits for the link, uncompressed
	Ratio         float64       // bytes sent / bytes of content
	LinkBytesPerS float64       // 0: not measured yet
	Interval      time.Duration // minimum time from one pass to the next
}

// Backlog returns the time that the link needs to send the queue, or one Interval if the link has not been measured.
func (m LinkState) Backlog() time.Duration {
	if m.LinkBytesPerS <= 0 {
		return m.Interval
	}
	return time.Duration(float64(m.QueuedBytes) * m.Ratio / m.LinkBytesPerS * float64(time.Second))
}

// Idle reports whether the link will run out of work within half of the time to the next pass. Sending another page
// then delays nothing.
func (m LinkState) Idle() bool { return m.Backlog() < m.Interval/2 }
