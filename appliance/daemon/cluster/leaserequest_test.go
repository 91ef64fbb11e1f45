package cluster

import (
	"errors"
	"testing"

	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
)

func TestNoLeaseRequestWithBrokenWatchdog(t *testing.T) {
	m := newTestMember(t) // has no Raft log, so a lease request would panic
	m.WatchdogErr = func() error { return errors.New("input/output error") }
	m.AskLease(t.Context(), agent.AskLease{AskedAt: clock.Now()})
	m.Loop.Post(t.Context(), agent.Tick{})
	if e, ok := m.Loop.Next(t.Context(), nil).(agent.Tick); !ok {
		t.Errorf("the agent received %+v; want nothing: a host without a working watchdog has no lease", e)
	}
}
