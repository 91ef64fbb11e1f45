//go:build knownbugs

package evidence

import "testing"

// A SCADA gateway sends only unicast frames, which a switch does not show to the other hosts. So after a move from a to
// b, only b receives its frames. The figures are those of a Debian guest that answered a client outside all the time.
func TestAMoveIsNotFailedByHostsThatCannotReceiveTheGuest(t *testing.T) {
	const second = 1_000_000
	noFrames := func(host string, intervalMs float64, instances int) Measurement {
		return Measurement{Host: host, Guest: "g", FromUs: 100 * second, ToUs: 109 * second, GapFromUs: 105 * second,
			GapMs: 3400, Ongoing: true, IntervalMs: intervalMs, LastFrameMs: 3400, Instances: instances}
	}
	destination := Measurement{Host: "b", Guest: "g", FromUs: 100 * second, ToUs: 109 * second, Frames: 538,
		GapFromUs: 105 * second, GapToUs: 105*second + 198_000, GapMs: 198, IntervalMs: 50, MinBlackoutMs: new(148.0),
		LastFrameMs: 4, Instances: 1}
	r := Record{
		Outcome:  OutcomeMoved,
		Limits:   WithinBudget("g", 300),
		Hosts:    []Host{{Name: "a", UnderTest: true}, {Name: "b", UnderTest: true}, {Name: "w"}},
		Measured: []Measurement{noFrames("a", 6, 1), destination, noFrames("w", 50, 0)},
	}.Evaluate()
	if r.Verdict == Failed {
		t.Errorf("the verdict is %s (%s); b has received frames after 198 ms, and ever since", r.Verdict, r.VerdictReason)
	}
}
