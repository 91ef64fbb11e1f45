package policy

import "time"

// estimateHistory records the recent downtime estimates, to show whether waiting improves them.
type estimateHistory struct {
	points    [historyLength]point // newest first
	n         int
	best      point // the last point that was clearly below the previous best
	sinceBest int   // passes since best
}

type point struct{ at, estimate time.Duration }

const (
	historyLength = 8
	historyWindow = 100 * time.Millisecond

	// Thresholds for the slope at which the estimate falls. A slope of 1 means that it falls as fast as time passes.
	payingSlope  = 0.4
	hopefulSlope = 0.2

	// A change of less than 1/noise of the estimate is ignored.
	noise = 20

	hopelessAfter  = 500 * time.Millisecond
	hopelessPasses = 3
)

func (c *estimateHistory) add(at, estimate time.Duration) {
	copy(c.points[1:], c.points[:])
	c.points[0] = point{at, estimate}
	c.n = min(c.n+1, historyLength)
	if c.n == 1 || estimate < c.best.estimate-c.best.estimate/noise && c.fallenBy(c.best) >= hopefulSlope {
		c.best, c.sinceBest = c.points[0], 0
	} else {
		c.sinceBest++
	}
}

// fallenBy returns the slope at which the estimate has fallen from the given point to the newest point.
func (c *estimateHistory) fallenBy(from point) float64 {
	return float64(from.estimate-c.points[0].estimate) / float64(max(c.points[0].at-from.at, 1))
}

// pays reports whether the estimate is falling quickly, measured over historyWindow or over one pass if that is
// longer. It also returns true while the history is too short.
func (c *estimateHistory) pays() bool {
	for i := 1; i < c.n; i++ {
		if c.points[0].at-c.points[i].at >= historyWindow || i == historyLength-1 {
			return c.fallenBy(c.points[i]) >= payingSlope
		}
	}
	return true
}

// was reports whether a recent estimate was within the limit, in which case a later one probably will be too.
func (c *estimateHistory) was(limit time.Duration) bool {
	for _, p := range c.points[:c.n] {
		if p.estimate <= limit {
			return true
		}
	}
	return false
}

// rises reports whether the newest estimate is clearly above the previous one.
func (c *estimateHistory) rises() bool {
	return c.n > 1 && c.points[0].estimate > c.points[1].estimate+c.points[1].estimate/noise
}

// tooLate reports whether the move has taken too long to keep waiting. That is the case if nearly twice the duration
// of the first pass will have elapsed by the next pass, and another half of that duration would not bring the estimate
// down to limit at its recent slope. The next pass is included because a pass is long when a hot set waits for the
// link: 0.7 s was measured after a first pass of 1.9 s.
func (c *estimateHistory) tooLate(limit, firstPass time.Duration) bool {
	now, oldest := c.points[0], c.points[c.n-1]
	if now.at == oldest.at {
		return false
	}
	next := now.at + now.at - c.points[1].at
	if next < firstPass+max(firstPass*9/10, hopelessAfter) {
		return false
	}
	return c.fallenBy(oldest)*float64(firstPass/2) < float64(now.estimate-limit)
}

// hopeless reports whether the estimate has not improved for a long time.
func (c *estimateHistory) hopeless() bool {
	return c.sinceBest >= hopelessPasses && c.points[0].at-c.best.at >= hopelessAfter
}
