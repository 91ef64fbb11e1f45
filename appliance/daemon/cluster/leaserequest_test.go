package cluster

import (
	"errors"
	"testing"

	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
)

func TestAHostWithoutAWorkingWatchdogAsksForNoLease(t *testing.T) {
	m := newTestMember(t) // without a log: asking for a lease would crash
	m.WatchdogTrouble = func() error { return errors.New("input/output error") }
	m.AskLease(t.Context(), agent.AskLease{AskedAt: clock.Now()})
	m.Loop.Post(t.Context(), agent.Tick{})
	if e, ok := m.Loop.Next(t.Context(), nil).(agent.Tick); !ok {
		t.Errorf("the agent is told %+v; want nothing: a host without a working watchdog has no lease", e)
	}
}
