package deadline

import (
	"testing"
	"time"
)

const ms = time.Millisecond

func gooseEvery(period time.Duration) Expected {
	return Expected{Kind: GOOSE, Ref: "P/LLN0$GO$g", MaxTime: period}
}

// streamWithFrames returns a stream that has received one frame per period from time 0 to end.
func streamWithFrames(e Expected, period, end time.Duration, f Frame) Stream {
	s := Watch(e, 0)
	for at := time.Duration(0); at <= end; at += period {
		s.Receive(at, f)
	}
	return s
}

func TestShorterDeadlineApplies(t *testing.T) {
	slow := Frame{Lives: 4 * time.Second}
	for _, c := range []struct {
		what    string
		maxTime time.Duration
		frame   Frame
		silence time.Duration
		want    State
	}{
		{"a frame each second, and half a second more", time.Second, slow, 1500 * ms, OnTime},
		{"beyond MaxTime and half of it", time.Second, slow, 1501 * ms, Late},
		{"beyond timeAllowedToLive", time.Second, slow, 4001 * ms, Lost},
		{"no MaxTime: timeAllowedToLive alone", 0, slow, 4000 * ms, OnTime},
		{"no MaxTime, beyond timeAllowedToLive", 0, slow, 4001 * ms, Lost},
		{"timeAllowedToLive is the shorter one", time.Second, Frame{Lives: 12 * ms}, 13 * ms, Lost},
		{"no timeAllowedToLive", 0, Frame{}, 4001 * ms, Lost},
		{"in test", time.Second, Frame{Lives: time.Second, Flaw: InTest, Why: "w"}, 0, InTest},
		{"simulated", time.Second, Frame{Lives: time.Second, Flaw: Simulated, Why: "w"}, 0, Simulated},
		{"quality not good", time.Second, Frame{Lives: time.Second, Flaw: Invalid, Why: "w"}, 0, Invalid},
		{"lost, and in test before", time.Second, Frame{Lives: time.Second, Flaw: InTest, Why: "w"}, 2 * time.Second,
			Lost},
	} {
		s := streamWithFrames(gooseEvery(c.maxTime), 10*ms, time.Second, c.frame)
		if r := s.Evaluate(time.Second + c.silence); r.State != c.want || (r.Why == "") != (c.want == OnTime) {
			t.Errorf("%s: Evaluate() = %s (%s); want %s", c.what, r.State, r.Why, c.want)
		}
	}
}

func TestNoFramesUnknownThenLost(t *testing.T) {
	s := Watch(gooseEvery(time.Second), 10*time.Second)
	if r := s.Evaluate(11 * time.Second); r.State != Unknown {
		t.Errorf("after 1 s: %s; want %s", r.State, Unknown)
	}
	if r := s.Evaluate(12 * time.Second); r.State != Lost {
		t.Errorf("after 2 s: %s; want %s", r.State, Lost)
	}
}

func TestStarvedReceiverIsUnknown(t *testing.T) {
	s := streamWithFrames(gooseEvery(time.Second), time.Second, 10*time.Second, Frame{Lives: 3 * time.Second})
	s.Starved(3 * time.Second)
	for silence, want := range map[time.Duration]State{
		time.Second:     OnTime,
		4 * time.Second: Unknown,
		5 * time.Second: Late,
		7 * time.Second: Lost,
	} {
		if r := s.Evaluate(10*time.Second + silence); r.State != want {
			t.Errorf("gap of %v, receiver starved for 3 s: %s (%s); want %s", silence, r.State, r.Why, want)
		}
	}
	s.Receive(14*time.Second, Frame{Lives: 3 * time.Second})
	if r := s.Evaluate(14 * time.Second); r.State != OnTime || r.Lates != 0 {
		t.Errorf("after the next frame: %s, %d times late; want on time, and never late", r.State, r.Lates)
	}
	if r := s.Evaluate(16 * time.Second); r.State != Late {
		t.Errorf("2 s later: %s; want late, because starvation before the last frame does not count", r.State)
	}
}

func TestCounters(t *testing.T) {
	s := streamWithFrames(gooseEvery(time.Second), time.Second, 3*time.Second, Frame{Lives: 3 * time.Second})
	s.Receive(5*time.Second, Frame{Lives: 3 * time.Second, Missed: 1})
	s.Receive(6*time.Second, Frame{Lives: 3 * time.Second, Restarted: true, NewState: true})
	r := s.Evaluate(6500 * ms)
	if r.Frames != 6 || r.Missed != 1 || r.Lates != 1 || r.Restarts != 1 || r.Between != time.Second ||
		r.Silence != 500*ms || r.Deadline != 1500*ms {
		t.Errorf("Evaluate() = %+v", r)
	}
}

func TestMissingSamplesAreLate(t *testing.T) {
	expected := Expected{Kind: SV, Ref: "MU01", RatePerS: 4000}
	for _, c := range []struct {
		missed int
		want   State
	}{{0, OnTime}, {4, OnTime}, {5, Late}} {
		s := streamWithFrames(expected, 250*time.Microsecond, time.Second, Frame{})
		s.Receive(time.Second+ms, Frame{Missed: c.missed})
		if r := s.Evaluate(time.Second + 2*ms); r.State != c.want {
			t.Errorf("%d samples missing: %s (%s); want %s", c.missed, r.State, r.Why, c.want)
		}
		for at := time.Second + 2*ms; at < 4*time.Second; at += ms {
			s.Receive(at, Frame{})
		}
		if r := s.Evaluate(4 * time.Second); r.State != OnTime || r.Missed != uint64(c.missed) {
			t.Errorf("%d samples missing, 3 s ago: %s (%s), %d counted", c.missed, r.State, r.Why, r.Missed)
		}
		if r := s.Evaluate(4*time.Second + 101*ms); r.State != Lost {
			t.Errorf("silent for 101 ms: %s; want %s", r.State, Lost)
		}
	}
}

func TestAllowanceForMissingSamplesCoversTheWholeWindow(t *testing.T) {
	for every, want := range map[int]State{1100: OnTime, 700: Late} {
		s, at := Watch(Expected{Kind: SV, RatePerS: 4000}, 0), time.Duration(0)
		for n := 1; n <= 15_900; n++ {
			at = time.Duration(n) * time.Second / 4000
			s.Receive(at, Frame{Missed: map[bool]int{true: 1}[n%every == 0]})
		}
		if r := s.Evaluate(at); r.State != want || (r.Missing > 0) != (want == Late) {
			t.Errorf("1 of %d samples missing: %s, %v missing; want %s", every, r.State, r.Missing, want)
		}
	}
}

func TestResultHasHowLongAFaultHasLasted(t *testing.T) {
	s := Watch(gooseEvery(time.Second), 0)
	s.Receive(1*time.Second, Frame{})
	s.Receive(2*time.Second, Frame{Flaw: InTest})
	s.Receive(3*time.Second, Frame{Flaw: InTest})
	if r := s.Evaluate(3100 * ms); r.For != 1100*ms || r.Overdue {
		t.Errorf("in test mode: Evaluate() = %+v; want 1.1 s, not overdue", r)
	}
	s.Starved(100 * ms)
	if r := s.Evaluate(5 * time.Second); r.For != 400*ms || !r.Overdue || r.Flaw != InTest {
		t.Errorf("silent: Evaluate() = %+v; want overdue for 400 ms, last in test mode", r)
	}
}

// These timeAllowedToLive values were captured from a simulator, during the rapid GOOSE repetitions that follow an
// event.
func TestBurstDelaysPause(t *testing.T) {
	s := streamWithFrames(gooseEvery(time.Second), time.Second, 10*time.Second, Frame{Lives: 3 * time.Second})
	event := 10*time.Second + 300*ms
	at := event
	allowed := time.Duration(-1)
	for i, lives := range []time.Duration{12, 24, 48, 96, 192, 384, 768, 1500, 3000} {
		s.Receive(at, Frame{Lives: lives * ms, NewState: i == 0})
		if why := s.Burst(at, 300*ms); why == "" && allowed < 0 {
			allowed = at - event
		}
		at += lives * ms / 3
	}
	if allowed != 252*ms {
		t.Errorf("a pause of 300 ms is first allowed %v after the event; want 252 ms", allowed)
	}
}

func TestSteadyShortTTLIsNoBurst(t *testing.T) {
	s := streamWithFrames(gooseEvery(10*ms), 10*ms, time.Second, Frame{Lives: 30 * ms, NewState: true})
	if why := s.Burst(time.Second, 300*ms); why != "" {
		t.Errorf("Burst() = %q; want none: waiting would not help", why)
	}
	s = streamWithFrames(gooseEvery(0), 100*ms, time.Second, Frame{Lives: 3 * time.Second})
	s.Receive(1100*ms, Frame{Lives: 200 * ms, NewState: true})
	if s.Burst(1200*ms, 300*ms) == "" || s.Burst(5*time.Second, 300*ms) != "" {
		t.Error("Burst() must end after the old timeAllowedToLive if the publisher keeps a shorter one")
	}
}
