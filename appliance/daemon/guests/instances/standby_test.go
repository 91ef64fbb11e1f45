package instances

import (
	"context"
	"slices"
	"testing"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/vm"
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

func TestAStartEndsTheStandbysThatHoldItsMemory(t *testing.T) {
	for _, tt := range []struct {
		name, guest string
		memoryMiB   int
		want        []string
	}{
		{"the memory is free", "new", 16, nil},
		{"the memory is short", "new", 1 << 30, []string{"here-2"}},
		{"a standby lacks memory", "there", 1 << 30, nil},
	} {
		h := newTestHost(t)
		h.Hypervisor.SetSpecs(map[string]vm.Spec{tt.guest: {Guest: config.Guest{MemoryMiB: tt.memoryMiB}}})
		h.Loop.Step(agent.StateChanged{State: replicated.State{Index: 1, Standbys: map[string]replicated.Move{
			"here":  {ID: "here-2", Guest: "here", To: h.Self, Epoch: 2},
			"there": {ID: "there-2", Guest: "there", To: "host-b", Epoch: 2},
		}}})
		var ended []string
		h.Submit = func(_ context.Context, c replicated.Command) error {
			ended = append(ended, c.EndStandby.ID)
			return nil
		}
		h.makeRoom(t.Context(), tt.guest, 2, clock.Now()+100*time.Millisecond, false)
		if !slices.Equal(ended, tt.want) {
			t.Errorf("%s: ended %q; want %q", tt.name, ended, tt.want)
		}
	}
}

func TestStandbysGiveWayWheneverAnInstanceWouldNotFit(t *testing.T) {
	s := vm.Spec{Guest: config.Guest{MemoryMiB: 10000}}
	for _, tt := range []struct {
		name           string
		spare, promise int
		start, move    bool
	}{
		{"enough", s.MoveMiB(), 0, true, true},
		{"no room for the migration process", s.MoveMiB() - 1, 0, true, false},
		{"a standby is still allocating", 4000, 8000, false, false},
	} {
		here := vm.Capabilities{FreeMiB: s.NeedMiB() + tt.spare, PromisedMiB: tt.promise}
		if start, move := fits(here, s, false), fits(here, s, true); start != tt.start || move != tt.move {
			t.Errorf("%s: fits() = %v for a start and %v for a move; want %v and %v", tt.name, start, move, tt.start,
				tt.move)
		}
	}
}
