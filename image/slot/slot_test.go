package slot

import (
	"reflect"
	"slices"
	"testing"
)

// host simulates the firmware. It boots the one-shot entry if there is one, and otherwise the good version.
type host struct {
	t      *testing.T
	state  State
	once   string
	ran    []string
	broken map[string]bool // versions that crash before they call Start
}

// start boots the host repeatedly until a version keeps running, and returns that version.
func (h *host) start(watchdogFired bool) string {
	h.t.Helper()
	for range 20 {
		running := h.state.Good
		if h.once != "" {
			running = h.once
		}
		h.once = ""
		if running == "" {
			running = "1" // a newly installed disk contains only version 1
		}
		if h.broken[running] {
			watchdogFired = false
			continue
		}
		after, next := h.state.Start(running, watchdogFired)
		h.state, watchdogFired = after, false
		if next == running {
			h.ran = append(h.ran, running)
			return running
		}
		if next != h.state.Good {
			h.once = next
		}
	}
	h.t.Fatalf("no version goes on: %+v", h.state)
	return ""
}

func (h *host) install(version string) {
	h.t.Helper()
	s, err := h.state.Install(version, false)
	if err != nil {
		h.t.Fatal(err)
	}
	h.state, h.once = s, version
}

func newHost(t *testing.T) *host {
	h := &host{t: t}
	h.start(false)
	h.state = h.state.Healthy("1")
	return h
}

func TestAHealthyTrialBecomesGood(t *testing.T) {
	h := newHost(t)
	h.install("2")
	if got := h.start(false); got != "2" {
		t.Fatalf("started %s; want the trial", got)
	}
	h.state = h.state.Healthy("2")
	if got := h.start(false); got != "2" || h.state.Previous != "1" || h.state.Trial != "" {
		t.Errorf("started %s with %+v; want 2, with 1 before it", got, h.state)
	}
}

func TestUnhealthyTrialIsRejected(t *testing.T) {
	for _, end := range []End{Unhealthy, Watchdog} {
		h := newHost(t)
		h.install("2")
		h.start(false)
		for range maxFailures {
			if end == Unhealthy {
				h.state.Ending = Unhealthy
			}
			h.start(end == Watchdog)
		}
		if want := []string{"1", "2", "2", "1"}; !slices.Equal(h.ran, want) {
			t.Errorf("%s: ran %v; want %v", end, h.ran, want)
		}
		if _, err := h.state.Install("2", false); err == nil {
			t.Errorf("%s: the version that was given up can be installed again", end)
		}
		if s, err := h.state.Install("2", true); err != nil || s.Trial != "2" || len(s.Refused) != 0 {
			t.Errorf("%s: Install(again) = %+v, %v; want it tried", end, s, err)
		}
	}
}

func TestPowerCutsDoNotUseUpTries(t *testing.T) {
	h := newHost(t)
	h.install("2")
	for i := range maxCuts - 1 {
		if got := h.start(false); got != "2" {
			t.Fatalf("after %d power cuts %s runs; want the trial", i, got)
		}
	}
	if h.state.Failures != 0 {
		t.Errorf("%d failures were counted", h.state.Failures)
	}
}

func TestPowerCutsKeepGoodVersion(t *testing.T) {
	h := newHost(t)
	h.install("2")
	h.start(false)
	h.state = h.state.Healthy("2")
	for range 100 {
		if got := h.start(false); got != "2" {
			t.Fatalf("%s runs after power cuts; want 2", got)
		}
	}
}

func TestUnbootableTrialIsRejected(t *testing.T) {
	h := newHost(t)
	h.broken = map[string]bool{"2": true}
	h.install("2")
	if got := h.start(false); got != "1" || !slices.Equal(h.state.Refused, []string{"2"}) {
		t.Errorf("%s runs, refused are %v; want 1 without 2", got, h.state.Refused)
	}
}

func TestFailingGoodVersionIsRejected(t *testing.T) {
	h := newHost(t)
	h.install("2")
	h.start(false)
	h.state = h.state.Healthy("2")
	for range maxGoodFailures + 1 {
		h.start(true)
	}
	if h.state.Good != "1" || !slices.Equal(h.state.Refused, []string{"2"}) {
		t.Errorf("the state is %+v; want 1 good and 2 refused", h.state)
	}
}

func TestOnlyVersionIsNeverRejected(t *testing.T) {
	h := newHost(t)
	for range 50 {
		if got := h.start(true); got != "1" {
			t.Fatalf("%q runs; want 1", got)
		}
	}
}

func TestDamagedVersionIsRejected(t *testing.T) {
	s := State{Good: "2", Previous: "1", Starting: "2"}
	if !s.Suspect("2") || s.Suspect("1") {
		t.Error("the version whose start did not end is not suspect, or another is")
	}
	if after, next := s.Damaged("2"); next != "1" || after.Good != "1" || !slices.Equal(after.Refused, []string{"2"}) {
		t.Errorf("Damaged(good) = %+v, %s; want the one before it", after, next)
	}
	trial, err := State{Good: "1"}.Install("2", false)
	if err != nil {
		t.Fatal(err)
	}
	if after, next := trial.Damaged("2"); next != "1" || after.Good != "1" || after.Trial != "" {
		t.Errorf("Damaged(trial) = %+v, %s; want the good one", after, next)
	}
	only := State{Good: "1", Starting: "1"}
	if after, next := only.Damaged("1"); next != "1" || !reflect.DeepEqual(after, only) {
		t.Errorf("Damaged(the only one) = %+v, %s; want it kept", after, next)
	}
}

func TestTheLastEndIsKept(t *testing.T) {
	s := State{Good: "1"}
	for _, c := range []struct {
		ending        End
		watchdogFired bool
		want          End
	}{{"", false, Power}, {"", true, Watchdog}, {Requested, false, Requested}, {Unhealthy, true, Unhealthy}} {
		s.Ending = c.ending
		if after, _ := s.Start("1", c.watchdogFired); after.Ended != c.want || after.Ending != "" {
			t.Errorf("Start(%q, %v) = %+v; want it ended by %s", c.ending, c.watchdogFired, after, c.want)
		}
	}
}

func TestMethodsDoNotModifyReceiver(t *testing.T) {
	s := State{Good: "1", Trial: "2", Starting: "2", Failures: 1, Refused: make([]string, 1, 9), Ending: Unhealthy}
	was := s
	was.Refused = slices.Clone(s.Refused)
	s.Start("1", false)
	_, _ = s.Install("3", true) // only the effect on s matters
	s.Healthy("2")
	if !reflect.DeepEqual(s, was) {
		t.Errorf("the state became %+v; want %+v", s, was)
	}
}
