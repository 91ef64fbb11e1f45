package policy

import "time"

// untilWrite returns the predicted time from now to the page's next write. A page whose predicted write is overdue is
// expected to stay unchanged for as long as it has been overdue.
func untilWrite(p Page, now time.Duration) time.Duration {
	return (p.Gaps.Next() - (now - p.LastAt)).Abs()
}

// UntilWrite returns the predicted time from now to the page's next write. now is the time since the move began. A page
// that was modified only once has no measured interval, so the interval is assumed to be the age of the move, as if the
// guest were cycling through a ring buffer. Among such pages, the most recently written one is therefore expected to
// stay unchanged for longest.
func UntilWrite(p Page, now time.Duration) time.Duration {
	if p.Gaps.Next() == 0 {
		return p.LastAt
	}
	return untilWrite(p, now)
}
