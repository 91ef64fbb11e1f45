package policy

import "time"

// estimateHistory records the recent downtime estimates, to show whether waiting improves them.
type estimateHistory struct {
	points    [historyLength]point // newest first
	n         int
	best      point // the last estimate that was clearly lower than the best one before it
	sinceBest int   // number of estimates added since best
}

type point struct{ at, estimate time.Duration }

const (
	historyLength = 8
	historyWindow = 100 * time.Millisecond

	// Thresholds for how fast the estimated downtime falls. A slope of 1 means that it falls by 1 ms in each ms.
	payingSlope  = 0.4
	hopefulSlope = 0.2

	// A change in the estimated downtime of less than 1/noise of its value is ignored.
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

// fallenBy returns how fast the estimated downtime has fallen since the given point, in ms per elapsed ms.
func (c *estimateHistory) fallenBy(from point) float64 {
	return float64(from.estimate-c.points[0].estimate) / float64(max(c.points[0].at-from.at, 1))
}

// pays reports whether the estimated downtime is falling quickly enough to justify delaying the guest's stop. It
// compares the newest estimate with an estimate at least historyWindow older. It also returns true while the history is
// too short for that.
func (c *estimateHistory) pays() bool {
	for i := 1; i < c.n; i++ {
		if c.points[0].at-c.points[i].at >= historyWindow || i == historyLength-1 {
			return c.fallenBy(c.points[i]) >= payingSlope
		}
	}
	return true
}

// was reports whether a recent downtime estimate was within the limit, in which case a later one probably will be too.
func (c *estimateHistory) was(limit time.Duration) bool {
	for _, p := range c.points[:c.n] {
		if p.estimate <= limit {
			return true
		}
	}
	return false
}

// rises reports whether the newest downtime estimate is clearly above the previous one.
func (c *estimateHistory) rises() bool {
	return c.n > 1 && c.points[0].estimate > c.points[1].estimate+c.points[1].estimate/noise
}

// tooLate reports whether the move should be refused because its estimated downtime falls too slowly. firstPass is how
// long it took to send all memory once. The result is true if the move will have run for nearly twice that long by the
// next estimate, and another half of firstPass would not bring the estimate down to limit at its recent slope. The wait
// for the next estimate is included because it can be long on a busy link: 0.7 s was measured with a firstPass of 1.9
// s.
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

// hopeless reports whether the estimated downtime has not improved for a long time.
func (c *estimateHistory) hopeless() bool {
	return c.sinceBest >= hopelessPasses && c.points[0].at-c.best.at >= hopelessAfter
}
