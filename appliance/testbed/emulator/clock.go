package emulator

import (
	"time"
)

// Clock is the time as emulated machines see it. It runs slower than real time, so that their software sees a CPU of a
// realistic speed, and keeps its real timeouts. The zero Clock shows real time.
type Clock struct {
	Start    time.Time // when the clock showed real time
	Slowdown int       // real seconds for each second of the clock
}

// ClockError is the largest difference between a Clock and the wall clock of a machine that follows it. The machine
// sets its wall clock at boot from a real-time clock that counts whole seconds.
const ClockError = 1500 * time.Millisecond

// At returns the clock's reading at the real time t.
func (c Clock) At(t time.Time) time.Time {
	if c.Slowdown <= 1 {
		return t
	}
	return c.Start.Round(0).Add(t.Sub(c.Start) / time.Duration(c.Slowdown))
}

// Now returns the clock's current reading.
func (c Clock) Now() time.Time { return c.At(time.Now()) }

// Real returns the real time that passes while the clock advances by d.
func (c Clock) Real(d time.Duration) time.Duration { return d * time.Duration(max(1, c.Slowdown)) }
