package emulator

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"
)

// Clock is the time as emulated machines see it. It runs slower than real time, so that their software sees a CPU of a
// realistic speed, and keeps its real timeouts. The zero Clock shows real time.
type Clock struct {
	Start    time.Time // when the clock showed real time
	Slowdown int       // real seconds for each second of the clock
}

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

// environment returns the variables that make a process follow the clock. They load libfaketime, which scales the
// process's clocks and timeouts. A machine's real-time clock is then right to within one second.
func (c Clock) environment() ([]string, error) {
	if c.Slowdown <= 1 {
		return nil, nil
	}
	library, _ := filepath.Glob("/usr/lib/*/faketime/libfaketimeMT.so.1") // the pattern is valid
	if len(library) == 0 {
		return nil, errors.New("libfaketime is not installed; run `make deps`")
	}
	return []string{
		"LD_PRELOAD=" + library[0],
		"TZ=UTC",
		fmt.Sprintf("FAKETIME=@%s x%g", c.Now().UTC().Format("2006-01-02 15:04:05.000"), 1/float64(c.Slowdown)),
	}, nil
}
