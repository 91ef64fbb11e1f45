package instances

import (
	"testing"

	"bumpless/appliance/config"
	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

func TestRegistrationHasTheStandbyPolicy(t *testing.T) {
	for _, tt := range []struct {
		guest config.Guest
		want  plan.StandbyPolicy
	}{
		{config.Guest{}, plan.StandbyAuto},
		{config.Guest{Standby: config.StandbyAuto}, plan.StandbyAuto},
		{config.Guest{Standby: config.StandbyWarm}, plan.StandbyWarm},
		{config.Guest{Standby: config.StandbyOff}, plan.StandbyOff},
		{config.Guest{Hypervisor: config.XenHypervisor}, plan.StandbyOff},
		{config.Guest{Devices: []string{"card"}}, plan.StandbyOff},
	} {
		if got := Registration(tt.guest).Standby; got != tt.want {
			t.Errorf("Registration(%+v).Standby = %q; want %q", tt.guest, got, tt.want)
		}
	}
}

func TestAStartWaitsOnlyForDroppedStandbys(t *testing.T) {
	s := replicated.State{
		Guests:   map[string]replicated.Guest{"arrives": {MayRun: map[string]uint64{"a": 1, "b": 2}}},
		Standbys: map[string]replicated.Move{"waits": {Epoch: 2}},
	}
	for c, want := range map[agent.Observed]bool{
		{Guest: "arrives", Epoch: 2, Status: agent.Incoming}: false,
		{Guest: "waits", Epoch: 2, Status: agent.Incoming}:   false,
		{Guest: "waits", Epoch: 1, Status: agent.Incoming}:   true,
		{Guest: "dropped", Epoch: 2, Status: agent.Incoming}: true,
		{Guest: "alone", Epoch: 2, Status: agent.Running}:    false,
	} {
		if got := hasDropped(s, "b", []agent.Observed{c}); got != want {
			t.Errorf("hasDropped(%+v) = %v; want %v", c, got, want)
		}
	}
}
