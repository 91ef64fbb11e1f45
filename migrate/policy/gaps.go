package policy

import "time"

// order is p in AR(p): the number of past intervals that the autoregressive model uses.
const order = 3

// Gaps models the intervals x between a page's modifications as AR(p), p = 3:
//
//	x[n] = w1 x[n-1] + w2 x[n-2] + w3 x[n-3]
//
// It needs 12 bytes per page and uses only integers: three intervals in milliseconds, from 1 to 65535 (saturating),
// and three weights in units of 2^-14. Each weight starts at one third, which gives a moving average. The weights adapt
// to the page by normalised least mean squares (Widrow and Hoff; Haykin, Adaptive Filter Theory), which needs no
// additional memory.
//
// Writes are observed only once per pass, so two writes between two scans count as one.
type Gaps struct {
	ms    [order]uint16 // intervals, newest first; 0 if not seen yet
	drift [order]int16  // each weight's difference from one third, in units of 2^-14
}

const (
	weightBits = 14
	third      = (1<<weightBits + order/2) / order
	maxDrift   = 1 << weightBits // keeps a weight within -2/3 and 4/3
	stepBits   = 2               // each update moves the weights by 2^-stepBits of the full correction
)

// Add returns the model updated with a new interval between two writes of the page. It first adapts the weights and
// then stores the interval.
func (g Gaps) Add(gap time.Duration) Gaps {
	x := uint16(min(max(gap.Milliseconds(), 1), 1<<16-1))
	if g.ms[order-1] != 0 {
		g.fit(int64(x))
	}
	copy(g.ms[1:], g.ms[:order-1])
	g.ms[0] = x
	return g
}

func (g *Gaps) fit(x int64) {
	miss, power := x-g.predict(), int64(0)
	for _, v := range g.ms {
		power += int64(v) * int64(v)
	}
	for i, v := range g.ms {
		step := (miss * int64(v) << (weightBits - stepBits)) / power
		g.drift[i] = int16(min(max(int64(g.drift[i])+step, -maxDrift), maxDrift))
	}
}

// predict returns the expected interval until the page's next write, in ms. All entries of g.ms must be set.
func (g *Gaps) predict() int64 {
	var sum int64
	for i, v := range g.ms {
		sum += (third + int64(g.drift[i])) * int64(v)
	}
	return min(max((sum+1<<(weightBits-1))>>weightBits, 1), 1<<16-1)
}

// Next returns the predicted interval between the last modification and the next one, or 0 if no interval is known.
// With fewer than three intervals, it returns their mean.
func (g Gaps) Next() time.Duration {
	if g.ms[order-1] != 0 {
		return time.Duration(g.predict()) * time.Millisecond
	}
	sum, n := 0, 0
	for _, v := range g.ms {
		if v != 0 {
			sum, n = sum+int(v), n+1
		}
	}
	return time.Duration(sum/max(n, 1)) * time.Millisecond
}
