package clock

import "time"

// Pace limits how often something happens: Burst times at once, and on average once per Every. It is not safe for
// concurrent use.
type Pace struct {
	Every time.Duration
	Burst int

	paidAt time.Time // when the events so far are paid for
}

// Take counts one event and returns 0 if the event is within the pace. Otherwise it counts nothing, and returns how
// long it takes until an event is allowed.
func (p *Pace) Take() time.Duration {
	now := time.Now()
	if p.paidAt.Before(now) {
		p.paidAt = now
	}
	if wait := p.paidAt.Sub(now) - time.Duration(p.Burst-1)*p.Every; wait > 0 {
		return wait
	}
	p.paidAt = p.paidAt.Add(p.Every)
	return 0
}

// Return undoes a successful Take.
func (p *Pace) Return() { p.paidAt = p.paidAt.Add(-p.Every) }

// Wait sleeps until an event is within the pace, and counts it. It reports whether it had to sleep.
func (p *Pace) Wait() (slept bool) {
	for wait := p.Take(); wait > 0; wait = p.Take() {
		time.Sleep(wait)
		slept = true
	}
	return slept
}
