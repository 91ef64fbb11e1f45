package fencing

import (
	"strings"
	"testing"

	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// A host that is asked to switch itself off checks the conditions itself instead of trusting the request.
func TestHostSleepsOnlyIfEmptyAndWakeable(t *testing.T) {
	fs, _ := newTestFences(t, &fakeFence{})
	is := func(sleep plan.Sleep, found ...agent.Observed) {
		s := replicated.NewState()
		s.Hosts["host-a"] = replicated.Host{
			Name:    "host-a",
			Role:    replicated.Server,
			Service: plan.Maintenance,
			Sleep:   sleep,
		}
		fs.Loop.Step(agent.StateChanged{State: s})
		fs.Loop.Step(agent.GuestsObserved{Instances: found})
	}
	refuses := func(want string) {
		t.Helper()
		if err := fs.maySleep(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("maySleep() = %v; want %q", err, want)
		}
	}
	is("")
	refuses("has not selected it for power saving")
	is(plan.Waking)
	refuses("has not selected it for power saving")
	is(plan.Asleep, agent.Observed{Guest: "main1", Epoch: 1})
	refuses("guest main1 runs here")
	is(plan.Asleep)
	refuses("no wake_mac")
	fs.Config.Current().Hosts[0].WakeMAC = "02:de:ad:be:ef:01"
	refuses("no port of this machine has the address")
}
