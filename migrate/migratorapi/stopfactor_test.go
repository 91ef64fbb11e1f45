package migratorapi

import (
	"strings"
	"testing"
)

// stopped returns the result of a move whose downtime was ms milliseconds, not counting the transfer of memory. The
// nominal value for that time (DevicesMs) is 20.
func stopped(outcome Outcome, ms float64) Result {
	return Result{Outcome: outcome, Loading: outcome == RolledBack, StopMs: ms + 10, EstimateMs: 30, FixedMs: 20,
		DevicesMs: 20,
		Parts:     StopParts{StoppedMs: 1, RAMEndMs: 31, TailMs: 32, DrainedMs: 33}}
}

func TestExpectedStopFactor(t *testing.T) {
	link := stopped(RolledBack, 200)
	link.Loading = false
	for name, c := range map[string]struct {
		last []Result
		want float64
	}{
		"never moved": {nil, 1},
		"moved once":  {[]Result{stopped(Moved, 60)}, 3},
		"one slow move of three": {[]Result{stopped(Moved, 60), stopped(Moved, 400), stopped(Moved, 50)},
			3},
		"rolled back once":               {[]Result{stopped(RolledBack, 200)}, 1},
		"rolled back twice, never moved": {[]Result{stopped(RolledBack, 200), stopped(RolledBack, 210)}, 10.5},
		"rolled back twice, after it moved": {[]Result{stopped(RolledBack, 200), stopped(RolledBack, 210),
			stopped(Moved, 40)}, 2},
		"rolled back for the link's sake":      {[]Result{link, link}, 1},
		"of an earlier release, without parts": {[]Result{{Outcome: Moved, StopMs: 100}}, 1},
		"nonsense":                             {[]Result{stopped(Moved, 1e12)}, mostFactor},
	} {
		if got, _ := ExpectedStopFactor(c.last); got != c.want {
			t.Errorf("%s: ExpectedStopFactor() = %v; want %v", name, got, c.want)
		}
	}
}

func TestCheckFixed(t *testing.T) {
	if err := CheckFixed("g", 300, 30, 100, 170); err != nil {
		t.Errorf("CheckFixed() of a budget that just fits = %v", err)
	}
	if err := CheckFixed("g", 300, 30, 100, 171); !IsRefusal(err) ||
		!strings.Contains(err.Error(), "needs a budget of 301 ms") {
		t.Errorf("CheckFixed() = %v; want a refusal that names the budget", err)
	}
}
