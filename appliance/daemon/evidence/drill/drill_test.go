package drill

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/evidence"
)

func fresh() *float64 { s := 0.1; return &s }

// fakeSite completes moves immediately and returns preset measurements.
type fakeSite struct {
	api.Status
	blackoutMs float64
	outcome    string
	gate       error // returned by Check
	busy       error // returned by Hold, as if another drill were running
	moves      []string
	written    []evidence.Record
}

// paths returns the status of the network paths to a host, given the seconds since the last contact on each LAN.
func paths(host string, silentS ...float64) api.HostPaths {
	p := api.HostPaths{Host: host}
	for i := range silentS {
		p.Paths = append(p.Paths, api.PathStatus{Address: fmt.Sprintf("lan-%d", i), LastContactS: &silentS[i]})
	}
	return p
}

func newFakeSite() *fakeSite {
	server := func(name string) api.HostStatus {
		return api.HostStatus{Name: name, Role: "server", Service: "in-service", Votes: true, LastContactS: fresh()}
	}
	return &fakeSite{blackoutMs: 90, outcome: "moved", Status: api.Status{
		Host:           "w",
		Leader:         "w",
		FailoverDelayS: 10,
		Hosts: []api.HostStatus{
			server("a"),
			server("b"),
			{Name: "w", Role: "witness", Service: "in-service", Votes: true},
		},
		Guests: []api.Guest{{Name: "g", WantRunning: true, Owner: "a", MayRun: []string{"a"}, BudgetMs: 300}},
	}}
}

// site implements Site on top of a fakeSite.
type site struct{ *fakeSite }

func (s site) Status(context.Context) (api.Status, error) {
	status := s.fakeSite.Status
	status.Redundancy = api.AssessRedundancy(status, 3*time.Second)
	return status, nil
}
func (s site) Hold(ctx context.Context, _ api.Caller, _ api.DrillRequest) (context.Context, func(), error) {
	return ctx, func() {}, s.busy
}
func (s site) Check(context.Context, api.Caller, api.DrillRequest) (string, bool, error) {
	return "", false, s.gate
}

func (s site) Fences(context.Context) ([]api.Fence, error)                 { return nil, nil }
func (s site) SwitchPower(context.Context, string, bool) error             { return nil }
func (s site) InjectFault(context.Context, string, api.FaultRequest) error { return nil }

func (s site) Move(_ context.Context, _ api.Caller, r api.MoveRequest) (api.Accepted, error) {
	if !r.DryRun {
		s.moves = append(s.moves, r.To)
		if s.outcome == "moved" {
			s.Guests = []api.Guest{{Name: "g", WantRunning: true, Owner: r.To, MayRun: []string{r.To}, BudgetMs: 300}}
		}
	}
	return api.Accepted{Operation: fmt.Sprintf("g-%d", len(s.moves))}, nil
}

func (s site) Progress(_ context.Context, _ api.OperationRequest, send func(api.Progress)) error {
	send(api.Progress{Outcome: s.outcome, Final: true})
	return nil
}

func (s site) Measurements(context.Context, time.Duration, []string) ([]evidence.Host, []evidence.Measurement) {
	return []evidence.Host{{Name: "w"}}, []evidence.Measurement{
		{Host: "w", Guest: "g", MinBlackoutMs: &s.blackoutMs, Instances: 1, Frames: 100},
	}
}

func (s site) BootTimeout(string) time.Duration { return time.Minute }

func (s site) Write(ctx context.Context, d evidence.Draft) (evidence.Record, error) {
	return s.sign(ctx, s, d)
}

// sign completes a draft signed record with the measurements of from, as the real recorder does.
func (f *fakeSite) sign(ctx context.Context, from Site, d evidence.Draft) (evidence.Record, error) {
	d.ID = "w-abcd-1"
	d.Hosts, d.Measured = from.Measurements(ctx, time.Since(d.Since), d.Guests)
	f.written = append(f.written, d.Evaluate())
	return f.written[len(f.written)-1], nil
}

func run(t *testing.T, f *fakeSite, role string, r api.DrillRequest) (last api.Progress, err error) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		err = Run(t.Context(), site{f}, api.Caller{Name: "eva", Role: role}, r, func(l api.Progress) { last = l })
	})
	return last, err
}

func TestMoveDrillGoesThereAndBackOrAborts(t *testing.T) {
	for _, c := range []struct {
		name    string
		change  func(*fakeSite)
		outcome string
		moves   string
		why     string
	}{
		{"as promised", func(*fakeSite) {}, "passed", "b a", ""},
		{"blackout too long", func(f *fakeSite) { f.blackoutMs = 301 }, "failed", "b", "301 ms, at most 300 ms"},
		{"rolled back", func(f *fakeSite) { f.outcome = "rolled-back" }, "failed", "b", "rolled-back"},
	} {
		f := newFakeSite()
		c.change(f)
		last, err := run(t, f, api.Operator, api.DrillRequest{Kind: "move", Target: "g"})
		if err != nil || last.Outcome != c.outcome || strings.Join(f.moves, " ") != c.moves ||
			!strings.Contains(last.Text, c.why) || last.Record == "" {
			t.Errorf("%s: %+v, %v, moves to %v; want %s after moves to %s, and a record", c.name, last, err, f.moves,
				c.outcome, c.moves)
		}
		if len(f.written) != 1 || string(f.written[0].Verdict) != c.outcome {
			t.Errorf("%s: %d records; want one with the drill's verdict", c.name, len(f.written))
		}
	}
}

func TestUnsafeDrillIsRefused(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*fakeSite)
		role   string
		r      api.DrillRequest
		code   string
	}{
		{"a host is out of service", func(f *fakeSite) { f.Hosts[1].Service = "maintenance" }, api.Operator,
			api.DrillRequest{Kind: "move", Target: "g"}, "not-redundant"},
		{"a host is unreachable", func(f *fakeSite) { f.Hosts[1].LastContactS = nil }, api.Operator,
			api.DrillRequest{Kind: "move", Target: "g"}, "not-redundant"},
		{"the witness is off, so losing a host would lose the quorum",
			func(f *fakeSite) { f.Paths = []api.HostPaths{paths("b", 0, 0), paths("w", 60, 60)} }, api.Engineer,
			api.DrillRequest{Kind: "hang", Target: "a", Force: true}, "not-redundant"},
		{"the host's other LAN is dead", func(f *fakeSite) { f.Paths = []api.HostPaths{paths("a", 0, 60)} },
			api.Operator, api.DrillRequest{Kind: "link", Target: "a"}, "not-redundant"},
		{"the host has no other LAN", func(f *fakeSite) { f.Paths = []api.HostPaths{paths("a", 0), paths("b", 0, 0)} },
			api.Operator, api.DrillRequest{Kind: "link", Target: "a"}, "not-redundant"},
		{"no host has another LAN",
			func(f *fakeSite) { f.Status.Host, f.Paths = "a", []api.HostPaths{paths("b", 0), paths("w", 0)} },
			api.Operator, api.DrillRequest{Kind: "link", Target: "a"}, "not-redundant"},
		{"the gate refuses", func(f *fakeSite) { f.gate = &api.Refusal{Code: "partner-down"} }, api.Operator,
			api.DrillRequest{Kind: "move", Target: "g"}, "partner-down"},
		{"no such guest", func(*fakeSite) {}, api.Operator, api.DrillRequest{Kind: "move", Target: "x"}, "not-found"},
		{"no such drill", func(*fakeSite) {}, api.Operator, api.DrillRequest{Kind: "flood", Target: "g"}, "malformed"},
		{"the reason is too long for a record", func(*fakeSite) {}, api.Operator,
			api.DrillRequest{Kind: "move", Target: "g", Reason: strings.Repeat("x", evidence.MaxNote+1)}, "malformed"},
		{"an operator stops a guest", func(*fakeSite) {}, api.Operator, api.DrillRequest{Kind: "failover", Target: "g"},
			"permission-denied"},
		{"a host runs a drill of its own failure", func(f *fakeSite) { f.Status.Host = "a" }, api.Engineer,
			api.DrillRequest{Kind: "hang", Target: "a"}, "wrong-host"},
		{"another drill is running", func(f *fakeSite) { f.busy = &api.Refusal{Code: "busy"} }, api.Operator,
			api.DrillRequest{Kind: "move", Target: "g"}, "busy"},
		{"no fence device", func(*fakeSite) {}, api.Engineer, api.DrillRequest{Kind: "power", Target: "a", Force: true},
			"not-redundant"},
	} {
		f := newFakeSite()
		c.change(f)
		_, err := run(t, f, c.role, c.r)
		var r *api.Refusal
		if !errors.As(err, &r) || r.Code != c.code || len(f.moves)+len(f.written) > 0 {
			t.Errorf("%s: %v; want the refusal %s, and nothing done", c.name, err, c.code)
		}
	}
}

func TestScheduledDrillIsDueOnlyInItsWindow(t *testing.T) {
	list := []config.Drill{{Kind: "move", Target: "g", IntervalDays: 7, Window: "sun 02:00-04:00"}}
	sunday := time.Date(2026, 12, 20, 2, 30, 0, 0, time.UTC)
	done := func(ago time.Duration) []evidence.Record {
		return []evidence.Record{{Kind: evidence.Drill, Drill: "move g", EndedMs: sunday.Add(-ago).UnixMilli()}}
	}
	for _, c := range []struct {
		name string
		done []evidence.Record
		now  time.Time
		want bool
	}{
		{"never done", nil, sunday, true},
		{"outside the window", nil, sunday.Add(3 * time.Hour), false},
		{"done last week, a little later in the night", done(7*24*time.Hour - time.Hour), sunday, true},
		{"done yesterday", done(24 * time.Hour), sunday, false},
	} {
		if _, got := Due(list, c.done, c.now); got != c.want {
			t.Errorf("%s: Due() = %v; want %v", c.name, got, c.want)
		}
	}
}

func TestLANMayFailOnlyIfMajorityStaysReachable(t *testing.T) {
	for _, c := range []struct {
		name string
		to   []api.HostPaths
		want bool
	}{
		{"both LANs work", []api.HostPaths{paths("b", 0, 0), paths("w", 0, 0)}, true},
		{"the witness has one LAN", []api.HostPaths{paths("b", 0, 0), paths("w", 0)}, true},
		{"another drill has LAN B", []api.HostPaths{paths("b", 0, 9), paths("w", 0, 9)}, false},
		{"two hosts only, one LAN", []api.HostPaths{paths("b", 0)}, false},
	} {
		if got := LANMayFail(0, c.to); got != c.want {
			t.Errorf("%s: LANMayFail() = %v; want %v", c.name, got, c.want)
		}
	}
}
