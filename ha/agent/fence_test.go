package agent

import (
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// streamsStopped is a survey in which no host finds a sign of life, and the frames of a publisher have just stopped.
var streamsStopped = Survey{
	"a": {}, "b": {}, "c": {},
	"w": {Frames: map[string]LastFrame{"scada": {Age: s, Lasts: s / 2, Periodic: true}}},
}

func TestCheckConfirmOff(t *testing.T) {
	l := site(t).place("scada", "b")
	led := newBench(t, l, "a")
	led.step(1*s, StateChanged{State: l.state})
	led.step(1*s, LeadershipChanged{Leader: true, Term: 3})
	led.step(2*s, LeaseRequested{Host: "b", AskedAt: 1, Verified: true})
	follows := newBench(t, l, "a")
	follows.step(1*s, StateChanged{State: l.state})
	elected := newBench(t, l, "a")
	elected.step(1*s, StateChanged{State: l.state})
	elected.step(1*s, LeadershipChanged{Leader: true, Term: 3})
	for _, tt := range []struct {
		name string
		b    *bench
		at   time.Duration
		host string
		code replicated.Code
		text string
	}{
		{"unreachable", led, 8100 * time.Millisecond, "b", "", ""},
		{"in its grace period", led, 5 * s, "b", replicated.MayStillRun, "try again in 4s"},
		{"had a lease just now", led, 4900 * time.Millisecond, "b", replicated.MayStillRun, "2.9 s ago"},
		{"the leader itself", led, 60 * s, "a", replicated.MayStillRun, "is the current leader"},
		{"without guests", led, 60 * s, "c", replicated.NotRunning, "no guest"},
		{"under a new leader", elected, 3 * s, "b", replicated.MayStillRun, "may have been in contact 2.0 s ago"},
		{"witness", led, 60 * s, "w", replicated.NotRunning, "witness"},
		{"unknown", led, 60 * s, "z", replicated.NotFound, "no host"},
		{"asked of a follower", follows, 60 * s, "b", replicated.NotAllowed, "is not the leader"},
	} {
		guests, refusal := tt.b.agent.CheckConfirmOff(tt.at, tt.host, nil)
		switch {
		case tt.code == "" && (refusal != nil || !slices.Equal(guests, []string{"scada"})):
			t.Errorf("%s: CheckConfirmOff() = %v, %v; want scada", tt.name, guests, refusal)
		case tt.code != "" && (refusal == nil || refusal.Code != tt.code || !strings.Contains(refusal.Text, tt.text)):
			t.Errorf("%s: CheckConfirmOff() = %v; want %s with %q", tt.name, refusal, tt.code, tt.text)
		}
	}
}

// The leader polls the power state of a host that stays unreachable less and less often, to limit the load on the BMC.
func TestPowerPollingBacksOff(t *testing.T) {
	l := site(t).place("scada", "b")
	l.state.Guests["scada"] = func(g replicated.Guest) replicated.Guest {
		g.Failover, g.Policy = plan.Fenced, plan.Fenced
		return g
	}(l.state.Guests["scada"])
	b := newBench(t, l, "a")
	b.step(1*s, StateChanged{State: l.state})
	b.step(1*s, LeadershipChanged{Leader: true, Term: 3})
	count := func(from, to time.Duration) (n int) {
		for at := from; at < to; at += 250 * time.Millisecond {
			n += len(find[ReadPower](b.step(at, Tick{})))
		}
		return n
	}
	if n := count(1*s, 5*s); n < 7 {
		t.Errorf("%d readings in the first 4 s; want one each 0.5 s", n)
	}
	if n := count(10*time.Minute, 15*time.Minute); n < 9 || n > 11 {
		t.Errorf("%d readings from minute 10 to 15; want one each 30 s", n)
	}
}

// A failover within 2 s requires that, with the default timing, the leader reads a host's power state at most 1.75 s
// after the host's last lease grant.
func TestPowerIsReadInTime(t *testing.T) {
	l := site(t).place("scada", "b")
	for phase := time.Duration(0); phase < 250*time.Millisecond; phase += 10 * time.Millisecond {
		b := newBench(t, l, "a")
		b.step(1*s, StateChanged{State: l.state})
		b.step(1*s, LeadershipChanged{Leader: true, Term: 3})
		last := 2*s + phase
		b.step(last, LeaseRequested{Host: "b", AskedAt: 1, Verified: true})
		for at := 2*s + 250*time.Millisecond; ; at += 250 * time.Millisecond {
			if len(find[ReadPower](b.step(at, Tick{}))) == 0 {
				continue
			}
			if took := at - last; took > 1750*time.Millisecond ||
				took < DefaultTiming().AskInterval()+250*time.Millisecond {
				t.Errorf("read %v after the last lease; want 1.25 to 1.75 s", took)
			}
			break
		}
	}
}

// A host that has just lost power still appears to hold a lease. The leader must not assign guests to it again.
func TestNoPlacementOnHostProvedOff(t *testing.T) {
	l := site(t).place("scada", "b").place("main1", "a").place("main2", "c")
	b := newBench(t, l, "w")
	b.step(1*s, StateChanged{State: l.state})
	b.step(1*s, LeadershipChanged{Leader: true, Term: 3})
	for _, host := range []string{"a", "b", "c"} {
		b.step(2*s, LeaseRequested{Host: host, AskedAt: 1, Verified: true})
	}
	off := FenceResult{Host: "b", AskedAt: 3900 * time.Millisecond, Off: true, Survey: streamsStopped}
	gone := find[Propose](b.step(4*s, off))
	if len(gone) != 1 || gone[0].Command.HostGone == nil {
		t.Fatalf("a reading \"off\" gives %+v; want HostGone", gone)
	}
	l.do(asHost("w"), gone[0].Command)
	placed := find[Propose](b.step(4*s, StateChanged{State: l.state}))
	if len(placed) != 1 || placed[0].Command.Assign == nil || placed[0].Command.Assign.To == "b" {
		t.Errorf("after HostGone the leader proposes %+v; want scada started on another host", placed)
	}
}
