package moves

import (
	"testing"
	"time"

	"bumpless/appliance/vm"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
	"bumpless/migrate/migratorapi"
)

// The estimate for a Xen guest uses only other Xen guests, because QEMU's device times do not predict xl's times.
func TestFirstMoveEstimateUsesSameHypervisor(t *testing.T) {
	h := newTestHost(t)
	guests := map[string]replicated.Guest{}
	for name, hypervisor := range map[string]string{"q1": "", "q2": "", "x1": "xen", "x2": "xen"} {
		guests[name] = replicated.Guest{GuestSpec: replicated.GuestSpec{Name: name, Hypervisor: hypervisor}}
	}
	h.Loop.Step(agent.StateChanged{State: replicated.State{Index: 1, Guests: guests}})
	took := func(times float64) migratorapi.Result {
		return migratorapi.Result{Outcome: migratorapi.Moved, DevicesMs: 100, StopMs: 100 * times}
	}
	moved := map[string]migratorapi.Result{"q1": took(3), "x1": took(2)}
	h.LastMoves = func(of func(string) bool, _ int, _ int64) (list []migratorapi.Result) {
		for name, r := range moved {
			if of(name) {
				list = append(list, r)
			}
		}
		return list
	}
	underXen := vm.Capabilities{XenVersion: "4.17.7", SwitchoverMs: 400}
	qemu := vm.Spec{}.DevicesMs()
	for name, c := range map[string]struct {
		at   vm.Capabilities
		want int
	}{"q2": {vm.Capabilities{}, 3 * qemu}, "x1": {underXen, 800}, "x2": {underXen, 800}} {
		if got := h.FixedMs(name, c.at); got != c.want {
			t.Errorf("FixedMs(%s) = %d; want %d", name, got, c.want)
		}
	}
	delete(moved, "x1")
	if got := h.FixedMs("x2", underXen); got != 400 {
		t.Errorf("FixedMs(x2) where no guest under Xen was moved = %d; want 400, as xl is quick here", got)
	}
}

func TestAnInflatedStopEstimateRecovers(t *testing.T) {
	h, devices := newTestHost(t), vm.Spec{}.DevicesMs()
	h.Loop.Step(agent.StateChanged{State: replicated.State{Index: 1, Guests: map[string]replicated.Guest{
		"g": {GuestSpec: replicated.GuestSpec{BudgetMs: 9 * devices}},
	}}})
	for _, tt := range []struct {
		factor int
		ago    time.Duration
		want   int
	}{{15, time.Minute, 15}, {15, time.Hour, 3}, {5, time.Hour, 5}} {
		h.LastMoves = func(_ func(string) bool, _ int, sinceMs int64) []migratorapi.Result {
			list := []migratorapi.Result{{Outcome: migratorapi.Refused}} // a refusal measures nothing
			if time.Now().Add(-tt.ago).UnixMilli() > sinceMs {
				list = append(list,
					migratorapi.Result{Outcome: migratorapi.Moved, DevicesMs: 100, StopMs: float64(100 * tt.factor)})
			}
			return list
		}
		if got := h.FixedMs("g", vm.Capabilities{}); got != tt.want*devices {
			t.Errorf("%+v: FixedMs() = %d; want %d", tt, got, tt.want*devices)
		}
	}
}
