package commission

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
)

// site is a model of two servers with the partners main1 and main2, which take a minute to boot.
type site struct {
	t            *testing.T
	booted       time.Time
	busyUntil    time.Time
	critical     bool
	unsupervised []string
	silentAfter  string            // main1 does not return from this drill
	outcomes     map[string]string // by drill; default passed
	refuses      string            // the drill that is not approved
	later        func(*site)       // changes the site while the user reads the plan
	alsoOnA      []string          // further guests of host a
	ran          []string
	request      *api.AcceptanceRequest
}

func (s *site) status(host string) api.Status {
	main1 := api.ConditionAble
	if time.Now().Before(s.booted) {
		main1 = api.ConditionStarting
	} else if slices.Contains(s.ran, s.silentAfter) {
		main1 = api.ConditionSilent
	}
	return api.Status{
		Host: host, Redundancy: api.Redundancy{Redundant: true},
		Hosts:  []api.HostStatus{{Name: "a", Role: "server"}, {Name: "b", Role: "server"}, {Name: "w", Role: "witness"}},
		Groups: []api.GroupStatus{{Name: "bay", Guests: []string{"main1", "main2"}, Unsupervised: s.unsupervised}},
		Guests: []api.Guest{
			{Name: "main1", WantRunning: true, Owner: "a", Condition: main1},
			{Name: "main2", WantRunning: true, Owner: "b", Condition: api.ConditionAble},
			{Name: "spare"},
		},
	}
}

func (s *site) drill(host string, r api.DrillRequest, send func(api.Progress)) error {
	preview := &api.DrillPreview{}
	if r.Endpoint() == api.RunDisruptiveDrill {
		preview.Down = []string{map[string]string{"a": "main1", "b": "main2", "main1": "main1", "main2": "main2"}[r.Target]}
		if r.Target == "a" {
			preview.Down = append(preview.Down, s.alsoOnA...)
		}
	}
	switch {
	case r.Force:
		s.t.Errorf("drill %s was forced", r.Name())
	case time.Now().Before(s.busyUntil):
		return &api.Refusal{Code: "busy", Text: "busy"}
	case r.Kind == "move" || r.Kind == "power":
		return &api.Refusal{Code: "not-redundant", Text: "by design"}
	case r.Kind == "hang" && r.Target == host:
		return &api.Refusal{Code: "wrong-host", Text: "own host"}
	case r.DryRun:
		send(api.Progress{Final: true, Outcome: "planned", Preview: preview})
		return nil
	case r.Name() == s.refuses:
		return &api.Refusal{Code: "not-approved", Text: "not approved"}
	case lackOf(s.status(host)).text != "":
		s.t.Errorf("drill %s began before the site was ready", r.Name())
	}
	s.ran, s.booted = append(s.ran, r.Name()), time.Now().Add(time.Minute)
	outcome, set := s.outcomes[r.Name()]
	if outcome == "lost" {
		return errors.New("connection reset")
	} else if !set {
		outcome = "passed"
	}
	send(api.Progress{Final: true, Outcome: outcome})
	return nil
}

func (s *site) conn(host string) api.Conn {
	mux := api.NewMux(slog.New(slog.DiscardHandler))
	api.Handle(mux, api.GetStatus, api.IgnoreRequest(func(context.Context) (api.Status, error) { return s.status(host), nil }))
	api.Handle(mux, api.RunDoctor, api.IgnoreCaller(func(context.Context, api.HostsRequest) ([]api.DoctorReport, error) {
		if s.critical {
			return []api.DoctorReport{{Host: "b", Findings: []api.Finding{{Severity: api.SeverityCritical}}}}, nil
		}
		return nil, nil
	}))
	api.Handle(mux, api.ListAlarms, api.IgnoreCaller(func(context.Context, api.AlarmsRequest) (l api.AlarmList, _ error) {
		return l, nil
	}))
	api.Handle(mux, api.BeginAcceptance, api.IgnoreRequest(func(context.Context) (a api.AcceptanceStart, _ error) {
		return a, nil
	}))
	api.Handle(mux, api.WriteAcceptance,
		api.IgnoreCaller(func(_ context.Context, r api.AcceptanceRequest) (w api.AcceptanceWritten, _ error) {
			s.request = &r
			return w, nil
		}))
	for _, e := range []api.Work[api.DrillRequest]{api.RunDrill, api.RunDisruptiveDrill} {
		api.Handle(mux, e, func(_ context.Context, _ api.Caller, r api.DrillRequest, send func(api.Progress)) error {
			return s.drill(host, r, send)
		})
	}
	return mux.As(api.Caller{Name: "erin", Role: api.Engineer})
}

func TestCommissioning(t *testing.T) {
	const links, all = "link a,link b", "link a,link b,failover main1,failover main2,hang a,hang b"
	for name, c := range map[string]struct {
		site      site
		selection Selection
		decline   bool
		onHost    bool // the user reaches only one daemon
		busy      time.Duration
		ran       string
		missed    int // drills that should have run, but have no record
		err       string
	}{
		"everything":            {ran: all},
		"after an interruption": {busy: 3 * time.Minute, ran: all},
		"declined":              {decline: true, ran: links},
		"on a host":             {onHost: true, ran: links + ",failover main1,failover main2,hang b"},
		"selected": {
			selection: Selection{Only: []string{"hang", "link:b"}, Skip: []string{"hang:a"}}, ran: "link b,hang b",
		},
		"mistyped":             {selection: Selection{Skip: []string{"hang:c"}}, err: "no drill"},
		"critical finding":     {site: site{critical: true}, missed: 10},
		"unsupervised partner": {site: site{unsupervised: []string{"main2"}}, ran: links + ",failover main2,hang b"},
		"failed drill":         {site: site{outcomes: map[string]string{"link b": "failed"}}, ran: links, missed: 4},
		"unmeasured drill":     {site: site{outcomes: map[string]string{"link a": "not-measured"}}, ran: all},
		"no recovery":          {site: site{silentAfter: "failover main1"}, ran: links + ",failover main1", missed: 3},
		"no approval":          {site: site{refuses: "link b"}, ran: "link a", missed: 5},
		"a guest that the plan lacks": {
			site: site{later: func(s *site) { s.alsoOnA = []string{"new"} }},
			ran:  links + ",failover main1,failover main2", missed: 2,
		},
		"a partner that is no longer supervised": {
			site: site{later: func(s *site) { s.unsupervised = []string{"main2"} }}, ran: links, missed: 4,
		},
		"lost connection": {site: site{outcomes: map[string]string{"link a": "lost"}}, ran: "link a", err: "repeat"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &c.site
				s.t, s.booted, s.busyUntil = t, time.Now().Add(time.Minute), time.Now().Add(c.busy)
				m := Commissioner{
					Selection: c.selection, Conn: s.conn("a"), Wait: 10 * time.Minute,
					OnStep: func(api.Progress) {}, OnDoctor: func(api.DoctorReport) {},
					At: func(host string) (api.Conn, error) {
						if c.onHost {
							return nil, errors.New("no certificate")
						}
						return s.conn(host), nil
					},
				}
				plan, err := m.Plan(t.Context())
				if len(s.ran) > 0 {
					t.Errorf("Plan() ran %q", s.ran)
				}
				if s.later != nil {
					s.later(s)
				}
				if c.decline {
					plan.SkipDisruptive("declined")
				}
				if err == nil {
					_, _, err = m.Run(t.Context(), plan)
				}
				if ran := strings.Join(s.ran, ","); ran != c.ran || (err != nil) != (c.err != "") ||
					!strings.Contains(fmt.Sprint(err), c.err) || (s.request == nil) != (err != nil) {
					t.Fatalf("ran %q, with the error %v and the request %v; want %q and %q", ran, err, s.request, c.ran, c.err)
				}
				if err != nil {
					return
				}
				omitted := slices.DeleteFunc(s.request.Omitted, func(o api.OmittedDrill) bool { return slices.Contains(s.ran, o.Drill) })
				if len(omitted)+len(s.ran) != len(s.status("a").Drills()) {
					t.Errorf("omitted = %+v; want a reason for each drill that did not run", omitted)
				}
				if missed := slices.DeleteFunc(omitted, func(o api.OmittedDrill) bool { return o.Skipped }); len(missed) != c.missed {
					t.Errorf("missed = %+v; want %d", missed, c.missed)
				}
			})
		})
	}
}

func TestALongerWaitAlsoWaitsLongerForARecovery(t *testing.T) {
	for wait, want := range map[time.Duration]string{DefaultWait: "a LAN is down", 10 * DefaultWait: ""} {
		synctest.Test(t, func(t *testing.T) {
			recovered := time.Now().Add(time.Minute)
			got, err := Commissioner{Wait: wait, OnStep: func(api.Progress) {}}.await(t.Context(),
				func(context.Context) (l lack, _ error) {
					if time.Now().Before(recovered) {
						l.text = "a LAN is down"
					}
					return l, nil
				})
			if got != want || err != nil {
				t.Errorf("await() with a wait of %v = %q, %v; want %q", wait, got, err, want)
			}
		})
	}
}
