package agent

import (
	"testing"
	"time"

	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// restartBench has the guest scada running on host a.
type restartBench struct {
	*bench
	now      time.Duration
	startErr string // the error of each start, if starts fail
}

func newRestartBench(t *testing.T) *restartBench {
	b := &restartBench{bench: newBench(t, site(t), "a"), now: s}
	b.step(b.now, GuestsObserved{Asked: b.now})
	b.lease(b.now)
	b.place("scada", "a")
	b.replaceInstance()
	return b
}

// replaceInstance reports that no instance is alive, and returns how long the agent takes to start the next one.
func (b *restartBench) replaceInstance() time.Duration {
	b.t.Helper()
	for began := b.now; b.now < began+time.Hour; b.now += s {
		actions := b.step(b.now, GuestsObserved{Asked: b.now})
		actions = append(actions, b.step(b.now, StateChanged{State: b.state})...)
		actions = append(actions, b.lease(b.now)...)
		for _, p := range find[Propose](actions) {
			if p.Command.Assign != nil || p.Command.ReportFault != nil {
				b.do(asHost("a"), p.Command)
				actions = append(actions, b.step(b.now, StateChanged{State: b.state})...)
			}
		}
		for _, start := range find[StartGuest](actions) {
			took := b.now - began
			b.step(b.now, GuestStarted{Guest: start.Guest, Epoch: start.Epoch, Err: b.startErr})
			if b.startErr != "" {
				return took
			}
			b.now += s
			b.step(b.now, GuestsObserved{
				Asked:     b.now,
				Instances: []Observed{{Guest: start.Guest, Epoch: start.Epoch, Status: Running}},
			})
			b.lease(b.now)
			return took
		}
	}
	b.t.Fatal("the guest is not started within an hour")
	return 0
}

func (b *restartBench) request(c replicated.Command) {
	b.do(operator, c)
	b.step(b.now, StateChanged{State: b.state})
}

var restartScada = replicated.Command{SetPower: &replicated.SetPower{Guest: "scada", To: replicated.PowerRestart}}

func TestRequestedRestartsDoNotBackOff(t *testing.T) {
	b := newRestartBench(t)
	for n := 1; n <= 10; n++ {
		b.request(restartScada)
		if took := b.replaceInstance(); took != 0 {
			t.Fatalf("restart %d leaves the guest off for %v; want no delay", n, took)
		}
	}
	if took := b.replaceInstance(); took != 0 {
		t.Errorf("the first crash after 10 restarts leaves the guest off for %v; want no delay", took)
	}
}

func TestFailedFirstStartIsNotARestart(t *testing.T) {
	b := &restartBench{bench: newBench(t, site(t), "a"), now: s, startErr: "no such bridge"}
	b.step(b.now, GuestsObserved{Asked: b.now})
	b.lease(b.now)
	b.place("scada", "a")
	b.replaceInstance()
	b.replaceInstance()
	b.startErr = ""
	if took := b.replaceInstance(); took == 0 {
		t.Error("the third attempt follows the second at once; want a back-off")
	}
	if g := b.state.Guests["scada"]; g.Instance != 3 || g.StartCause != plan.CauseFirstStart || len(b.state.Alarms) > 0 {
		t.Errorf("instance %d has the cause %q, and the alarms are %v; want 3, %q and none", g.Instance, g.StartCause,
			b.state.Alarms, plan.CauseFirstStart)
	}
	b.replaceInstance()
	if got := b.state.Guests["scada"].StartCause; got != plan.CauseCrash || len(b.state.Alarms) != 1 {
		t.Errorf("after a crash: cause %q, alarms %v; want %q and one alarm", got, b.state.Alarms, plan.CauseCrash)
	}
}

func TestRestartSkipsCrashBackOff(t *testing.T) {
	b := newRestartBench(t)
	var took time.Duration
	for range 4 {
		took = b.replaceInstance()
	}
	if took < b.agent.cfg.Timing.RetryMin {
		t.Fatalf("the fourth crash in a row leaves the guest off for %v; want a back-off", took)
	}
	b.request(restartScada)
	if took := b.replaceInstance(); took != 0 {
		t.Errorf("a restart during the back-off leaves the guest off for %v; want no delay", took)
	}
}

// The daemon drops an action while a job with the same key is running, and the job of a failed start is still running
// when its response arrives. The agent would wait forever for the response to a dropped start.
func TestRepeatedStartWithoutQuorumHasNewKey(t *testing.T) {
	claim := Claim{Guest: "main1", Host: "a", Epoch: 1, Policy: plan.Pinned}
	a := New(Config{Self: "a", Role: replicated.Server, Timing: DefaultTiming(), Claims: []Claim{claim}}, 0)
	first := find[StartAlone](a.Advance(time.Minute, GuestsObserved{Asked: time.Minute}))
	second := find[StartAlone](a.Advance(time.Minute, GuestStarted{Guest: "main1", Epoch: 1, Err: "no such bridge"}))
	if len(first) != 1 || len(second) != 1 {
		t.Fatalf("the agent emitted %d starts, and %d after a failure; want 1 and 1", len(first), len(second))
	}
	if key := first[0].Key(); key == second[0].Key() {
		t.Errorf("both starts have the key %q; want different keys", key)
	}
}

func TestKillForALostLeaseIsNotACrash(t *testing.T) {
	running := []Observed{{Guest: "scada", Epoch: 1, Status: Running}}
	for name, lose := range map[string]func(*restartBench){
		"the daemon kills the guest": func(b *restartBench) {
			b.step(b.now, GuestsObserved{Asked: b.now, Instances: running})
			b.step(b.now, SilenceObserved{Guest: "scada", Epoch: 1, At: b.now + 1})
		},
		"the holder kills it while the daemon is stalled": func(*restartBench) {},
		"the holder kills it before the daemon restarts": func(b *restartBench) {
			b.agent = New(b.agent.cfg, b.now)
			b.step(b.now, GuestsObserved{Asked: b.now, Killed: map[string]uint64{"scada": 1}})
		},
		"the holder kills it after the daemon has restarted": func(b *restartBench) {
			b.agent = New(b.agent.cfg, b.now)
			b.step(b.now, GuestsObserved{Asked: b.now, Instances: running, Killed: map[string]uint64{"scada": 1}})
		},
	} {
		b := newRestartBench(t)
		b.now += 10 * s
		lose(b)
		for _, want := range []plan.Cause{plan.CauseLeaseLost, plan.CauseCrash} {
			b.replaceInstance()
			if got := b.state.Guests["scada"].StartCause; got != want {
				t.Errorf("%s: StartCause = %q; want %q", name, got, want)
			}
		}
	}
}
