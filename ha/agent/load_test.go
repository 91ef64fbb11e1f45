package agent

import (
	"testing"
	"time"

	"bumpless/ha/plan"
)

func TestLeaderSmoothsLoads(t *testing.T) {
	b := leading(t, site(t).place("scada", "a"), "a", "b", "c")
	sample := func(cpus float64) LoadMeasured {
		return LoadMeasured{
			Host: "a",
			Load: plan.HostLoad{Capacity: plan.Load{CPUs: 8}, All: plan.Load{CPUs: cpus},
				Guests: map[string]plan.Load{"scada": {CPUs: cpus}}},
		}
	}
	of := func(at time.Duration) plan.Host { return b.agent.Facts(at).Hosts[0] }
	for at := 2 * s; at < 30*time.Minute; at += 10 * s {
		b.step(at, sample(4))
	}
	if h := of(30 * time.Minute); !h.LoadKnown || h.Load.All.CPUs != 4 {
		t.Errorf("after 30 min of 4 CPUs the load is %+v, known %v", h.Load, h.LoadKnown)
	}
	b.step(30*time.Minute, sample(8))
	if h := of(30 * time.Minute); h.Load.All.CPUs > 4.2 {
		t.Errorf("one sample of 8 CPUs raised the smoothed load to %v", h.Load.All.CPUs)
	}
	b.step(30*time.Minute, sample(-1))
	if f := b.agent.Facts(30 * time.Minute); f.Guests[2].Load.CPUs < 4 || f.Hosts[0].Load.All.CPUs < 4 {
		t.Errorf("an implausible sample changed the load: %+v, %+v", f.Guests[2].Load, f.Hosts[0].Load)
	}
	if h := of(32 * time.Minute); h.LoadKnown {
		t.Errorf("the load is still known 2 min after the last report: %+v", h.Load)
	}
}

// A guest's load must follow it to the new host. Otherwise the old host would seem busy and the new host idle for
// minutes, and the planner would move more guests.
func TestLoadFollowsMovedGuest(t *testing.T) {
	b := leading(t, site(t).place("scada", "a"), "a", "b")
	report := func(at time.Duration, host string, guests map[string]plan.Load) {
		all := plan.Load{CPUs: 1}
		for _, l := range guests {
			all.CPUs += l.CPUs
		}
		b.step(at, LoadMeasured{
			Host: host,
			Load: plan.HostLoad{Capacity: plan.Load{CPUs: 8}, All: all, Guests: guests},
		})
	}
	busy, at := map[string]plan.Load{"scada": {CPUs: 4}}, time.Duration(0)
	for at = 2 * s; at < 30*time.Minute; at += 10 * s {
		report(at, "a", busy)
		report(at, "b", nil)
	}
	report(at, "a", nil)
	report(at, "b", busy)
	f := b.agent.Facts(at)
	if one, two := f.Hosts[0].Load.All.CPUs, f.Hosts[1].Load.All.CPUs; one < 0.9 || one > 1.1 || two < 4.9 ||
		two > 5.1 {
		t.Errorf("a moment after the move host a has a load of %.1f CPUs and host b of %.1f; want 1 and 5", one, two)
	}
}
