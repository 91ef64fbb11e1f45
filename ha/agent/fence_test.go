package agent

import (
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/ha/replicated"
)

func TestWhoseWordOnAHostThatIsOffIsNotTaken(t *testing.T) {
	l := site(t).place("scada", "b")
	led := newBench(t, l, "a")
	led.step(1*s, StateChanged{State: l.state})
	led.step(1*s, LeadershipChanged{Leader: true, Term: 3})
	led.step(2*s, LeaseRequested{Host: "b", AskedAt: 1, Verified: true})
	follows := newBench(t, l, "a")
	follows.step(1*s, StateChanged{State: l.state})
	for _, tt := range []struct {
		name string
		b    *bench
		at   time.Duration
		host string
		code replicated.Code
		say  string
	}{
		{"silent", led, 5 * s, "b", "", ""},
		{"had a lease just now", led, 4900 * time.Millisecond, "b", replicated.MayStillRun, "2.9 s ago"},
		{"the leader itself", led, 60 * s, "a", replicated.MayStillRun, "leads"},
		{"without guests", led, 60 * s, "c", replicated.NotRunning, "no guest"},
		{"under a new leader", led, 3 * s, "c", replicated.MayStillRun, "does not know yet"},
		{"witness", led, 60 * s, "w", replicated.NotRunning, "witness"},
		{"unknown", led, 60 * s, "z", replicated.NotFound, "no host"},
		{"asked of a follower", follows, 60 * s, "b", replicated.NotAllowed, "does not lead"},
	} {
		guests, refusal := tt.b.agent.CheckConfirmOff(tt.at, tt.host)
		switch {
		case tt.code == "" && (refusal != nil || !slices.Equal(guests, []string{"scada"})):
			t.Errorf("%s: CheckConfirmOff() = %v, %v; want scada", tt.name, guests, refusal)
		case tt.code != "" && (refusal == nil || refusal.Code != tt.code || !strings.Contains(refusal.Text, tt.say)):
			t.Errorf("%s: CheckConfirmOff() = %v; want %s with %q", tt.name, refusal, tt.code, tt.say)
		}
	}
}

// A host that is off and does not come back is read less and less often: a BMC has other
// work, too.
func TestAHostThatStaysSilentIsReadLessOften(t *testing.T) {
	l := site(t).place("scada", "b")
	l.state.Guests["scada"] = func(g replicated.Guest) replicated.Guest {
		g.WhenIsolated, g.Isolation = replicated.RunIsolated, replicated.RunIsolated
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
		t.Errorf("%d readings within 5 minutes, after 10; want one each 30 s", n)
	}
}

// What a takeover within two seconds rests on: with the times that are shipped, the power
// of a host that has just had its last lease is read after 1.75 s at most.
func TestASilentHostsPowerIsReadInTime(t *testing.T) {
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
			if took := at - last; took > 1750*time.Millisecond || took < DefaultTiming().AskInterval()+250*time.Millisecond {
				t.Errorf("read %v after the last lease; want 1.25 to 1.75 s", took)
			}
			break
		}
	}
}

// A host that lost its power had a lease a moment ago. Its guests must not be given back to it.
func TestNoGuestIsPlacedOnAHostThatWasProvedOff(t *testing.T) {
	l := site(t).place("scada", "b").place("main1", "a").place("main2", "c")
	b := newBench(t, l, "w")
	b.step(1*s, StateChanged{State: l.state})
	b.step(1*s, LeadershipChanged{Leader: true, Term: 3})
	for _, host := range []string{"a", "b", "c"} {
		b.step(2*s, LeaseRequested{Host: host, AskedAt: 1, Verified: true})
	}
	gone := find[Propose](b.step(4*s, FenceResult{Host: "b", AskedAt: 3900 * time.Millisecond, Off: true}))
	if len(gone) != 1 || gone[0].Command.HostGone == nil {
		t.Fatalf("a reading \"off\" gives %+v; want HostGone", gone)
	}
	l.do(hostOrder("w"), gone[0].Command)
	placed := find[Propose](b.step(4*s, StateChanged{State: l.state}))
	if len(placed) != 1 || placed[0].Command.Assign == nil || placed[0].Command.Assign.To == "b" {
		t.Errorf("then %+v; want scada started on another host", placed)
	}
}
