package drill

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence"
	haplan "bumpless/ha/plan"
)

const never = 1000 * time.Hour

// bootingSite is a fake site with one guest that sends a frame every 10 ms. Every fault and every move kills the
// guest's instance. The new instance sends nothing until the duration boot has passed.
type bootingSite struct {
	site
	boot      time.Duration
	listening bool
	// killed is when the old instance sent its last frame. started is when the new instance starts, on the host owner.
	killed, started time.Time
	owner           string
	hostBack        time.Time // when host a answers again
}

func (s *bootingSite) kill(downFor time.Duration, owner string) {
	if s.killed.IsZero() {
		s.killed, s.started, s.owner = time.Now(), time.Now().Add(downFor), owner
	}
}

// loseHost makes host a unreachable for 40 s. A guest that is pinned to that host restarts only when it is back.
func (s *bootingSite) loseHost() {
	s.hostBack = time.Now().Add(40 * time.Second)
	if s.Guests[0].Failover == "pinned" {
		s.kill(41*time.Second, "a")
	}
	s.kill(10*time.Second, "b")
}

func (s *bootingSite) Status(context.Context) (api.Status, error) {
	status := s.fakeSite.Status
	status.Hosts, status.Guests = slices.Clone(status.Hosts), slices.Clone(status.Guests)
	if time.Now().Before(s.hostBack) {
		status.Hosts[0].LastContactS = nil
	}
	if g := &status.Guests[0]; !s.killed.IsZero() && !time.Now().Before(s.started) {
		g.Owner, g.MayRun, g.Epoch = s.owner, []string{s.owner}, g.Epoch+1
	}
	status.Redundancy = api.AssessRedundancy(status, 3*time.Second)
	return status, nil
}

func (s *bootingSite) Fences(context.Context) ([]api.Fence, error) {
	return []api.Fence{{Host: "a", Usable: true}}, nil
}

func (s *bootingSite) SwitchPower(_ context.Context, _ string, on bool) error {
	if !on {
		s.loseHost()
	}
	return nil
}

func (s *bootingSite) InjectFault(_ context.Context, _ string, r api.FaultRequest) error {
	if r.Fault == "hang" {
		s.loseHost()
	}
	s.kill(time.Second, "a")
	return nil
}

func (s *bootingSite) Move(_ context.Context, _ api.Caller, r api.MoveRequest) (api.Accepted, error) {
	if !r.DryRun {
		s.kill(0, r.To)
		s.owner, s.moves = r.To, append(s.moves, r.To)
	}
	return api.Accepted{Operation: "g-2"}, nil
}

// Measurements measures over a period that is 1 s longer than requested, as a real host may. The period can then
// contain frames that the guest sent before its restart.
func (s *bootingSite) Measurements(
	_ context.Context, ago time.Duration, _ []string,
) ([]evidence.Host, []evidence.Measurement) {
	hosts := []evidence.Host{{Name: "w"}}
	if !s.listening {
		return hosts, []evidence.Measurement{{Host: "w", Guest: "g", Problem: "it does not listen on the station bus"}}
	}
	now, booted := time.Now(), s.started.Add(s.boot)
	from := now.Add(-ago - time.Second)
	m := evidence.Measurement{Host: "w", Guest: "g", FromUs: from.UnixMicro(), Frames: 100, IntervalMs: 10, Instances: 1}
	switch {
	case s.killed.IsZero() || booted.Before(from):
		m.GapMs, m.GapFromUs, m.MinBlackoutMs = 10, m.FromUs, new(0.0)
	case now.Before(booted):
		m.GapMs, m.GapFromUs, m.Ongoing = float64(now.Sub(s.killed).Milliseconds()), s.killed.UnixMicro(), true
		m.Frames, m.LastFrameMs = max(0, int(s.killed.Sub(from)/(10*time.Millisecond))), m.GapMs
	default:
		m.GapMs, m.GapFromUs = float64(booted.Sub(s.killed).Milliseconds()), s.killed.UnixMicro()
		m.MinBlackoutMs = new(m.GapMs - 10)
	}
	return hosts, []evidence.Measurement{m}
}

func (s *bootingSite) Write(ctx context.Context, d evidence.Draft) (evidence.Record, error) {
	return s.sign(ctx, s, d)
}

// drillOn runs a drill on a bootingSite. It checks that the user sees the same verdict as the signed signed record has.
func drillOn(t *testing.T, s *bootingSite, kind string) (r evidence.Record) {
	s.Paths = []api.HostPaths{paths("a", 0, 0), paths("b", 0, 0)}
	request := api.DrillRequest{Kind: kind, Target: "a", Force: true}
	if kind == "move" || kind == "failover" {
		request.Target = "g"
	}
	synctest.Test(t, func(t *testing.T) {
		var last api.Progress
		err := Run(t.Context(), s, api.Caller{Name: "eva", Role: api.Engineer}, request, func(l api.Progress) { last = l })
		if err != nil || len(s.written) != 1 {
			t.Fatalf("Run() = %v, with %d records; want one", err, len(s.written))
		}
		if r = s.written[0]; string(r.Verdict) != last.Outcome {
			t.Errorf("the record has the verdict %q, but the user saw %q", r.Verdict, last.Text)
		}
	})
	return r
}

func TestDrillWaitsForFramesOfTheNewInstance(t *testing.T) {
	for _, c := range []struct {
		kind, policy string
		wantMs       float64 // the blackout of a guest that boots in 20 s, or 0 if the drill allows no restart
	}{
		{"failover", "auto", 21_000},
		{"power", "auto", 30_000},
		{"hang", "auto", 30_000},
		{"power", "pinned", 61_000},
		{"hang", "pinned", 61_000},
		{"move", "auto", 0},
		{"link", "pinned", 0},
	} {
		for _, boot := range []time.Duration{20 * time.Second, never} {
			t.Run(fmt.Sprint(c.kind, " ", c.policy, " ", boot), func(t *testing.T) {
				s := &bootingSite{site: site{newFakeSite()}, boot: boot, listening: true}
				s.Guests[0].Failover = haplan.Failover(c.policy)
				r := drillOn(t, s, c.kind)
				switch l := r.Limits[0]; {
				case boot == never || c.wantMs == 0:
					if r.Verdict != evidence.Failed || l.Measured != nil {
						t.Errorf("the verdict is %q, with %s; want it failed, without a figure", r.Conclusion(), l)
					}
				case r.Verdict != evidence.Passed || *l.Measured != c.wantMs:
					t.Errorf("the verdict is %q, with %s; want it passed, with %v ms", r.Conclusion(), l, c.wantMs)
				case r.After[0].Host != "a" || c.policy == "pinned" && len(s.moves) > 0:
					t.Errorf("the guest is on %s after moves to %q; want it back on a", r.After[0].Host, s.moves)
				}
			})
		}
	}
}

func TestDrillWithoutMeasurementDoesNotPass(t *testing.T) {
	for _, kind := range []string{"move", "failover", "power", "hang"} {
		s := &bootingSite{site: site{newFakeSite()}}
		if r := drillOn(t, s, kind); r.Verdict != evidence.NotMeasured {
			t.Errorf("drill %s: the verdict is %q; want not measured", kind, r.Conclusion())
		}
	}
}
