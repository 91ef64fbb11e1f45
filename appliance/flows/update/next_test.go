package update

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/ha/plan"
)

// site simulates three hosts and one guest, one update step at a time.
type site struct {
	Site
	log    []string
	broken bool // the new version does not become healthy
}

func newSite() *site {
	old := api.Versions{Running: "1", Good: "1"}
	return &site{Site: Site{Target: "2", Leader: "a", Redundancy: api.Redundancy{Redundant: true}, Hosts: []Host{
		{Name: "a", Service: plan.InService, Versions: old},
		{Name: "b", Service: plan.InService, Versions: old},
		{Name: "w", Witness: true, Versions: old},
	},
		Guests: []api.Guest{{Name: "g", WantRunning: true, Owner: "a", MayRun: []string{"a"}}}}}
}

func (s *site) host(name string) *Host {
	return &s.Hosts[slices.IndexFunc(s.Hosts, func(h Host) bool { return h.Name == name })]
}

// carryOut applies a step to the simulated hosts.
func (s *site) carryOut(t *testing.T, step Step) {
	t.Helper()
	if step.Action == Wait {
		s.wait(step)
		return
	}
	s.log = append(s.log, fmt.Sprintf("%s %s", step.Action, step.Host))
	h := s.host(step.Host)
	switch step.Action {
	case Drain:
		h.Service, h.Versions.UpdatingTo = "draining", s.Target
	case Install:
		h.Versions.Trial = s.Target
	case Restart:
		if s.Guests[0].Owner == h.Name {
			t.Fatalf("%s restarts with its guest", h.Name)
		}
		h.Versions.Running = s.Target
	case Resume:
		h.Service, h.Versions.UpdatingTo = plan.InService, ""
	}
}

func (s *site) wait(step Step) {
	h := s.host(step.Host)
	switch {
	case h.Service == "draining":
		s.Guests[0].Owner = map[string]string{"a": "b", "b": "a"}[h.Name]
		s.Guests[0].MayRun = []string{s.Guests[0].Owner}
		h.Service = plan.Maintenance
	case h.Versions.Running == s.Target && s.broken:
		h.Versions = api.Versions{
			Running:    "1",
			Good:       "1",
			Refused:    []string{s.Target},
			UpdatingTo: h.Versions.UpdatingTo,
		}
	case h.Versions.Running == s.Target:
		h.Versions = api.Versions{Running: s.Target, Good: s.Target, Previous: "1", UpdatingTo: h.Versions.UpdatingTo}
	}
}

func (s *site) run(t *testing.T) Step {
	t.Helper()
	for range 100 {
		step := Next(s.Site)
		if step.Action == Done || step.Action == Stop {
			return step
		}
		s.carryOut(t, step)
		out := 0
		for _, h := range s.Hosts {
			if !h.Witness && h.Service != plan.InService || h.Versions.Trial != "" {
				out++
			}
		}
		if out > 1 {
			t.Fatalf("%d hosts are out of service at the same time after %v", out, s.log)
		}
	}
	t.Fatalf("the update did not finish after %v", s.log)
	return Step{}
}

func TestASiteIsUpdatedHostByHost(t *testing.T) {
	s := newSite()
	want := "install w, restart w, drain b, install b, restart b, resume b, drain a, install a, restart a, resume a"
	if step := s.run(t); step.Action != Done || strings.Join(s.log, ", ") != want {
		t.Errorf("%v after %q; want done after %q", step, s.log, want)
	}
}

func TestUpdateResumesAtAnyStep(t *testing.T) {
	whole := newSite()
	whole.run(t)
	for n := range whole.log {
		s := newSite()
		for len(s.log) < n {
			s.carryOut(t, Next(s.Site))
		}
		// Next keeps no state between calls
		if step := s.run(t); step.Action != Done || !slices.Equal(s.log, whole.log) {
			t.Errorf("after step %d: %v, %q; want %q", n, step, s.log, whole.log)
		}
	}
}

func TestUpdateStopsAtRollback(t *testing.T) {
	s := newSite()
	s.broken = true
	if step := s.run(t); step.Action != Stop || step.Host != "w" ||
		!strings.Contains(step.Reason, "has rolled version 2 back") || len(s.log) != 2 {
		t.Errorf("%+v after %q; want it stopped at the witness", step, s.log)
	}
}

func TestUserDrainedHostStopsUpdate(t *testing.T) {
	for _, version := range []string{"1", "2"} {
		s := newSite()
		b := s.host("b")
		b.Service, b.Versions = plan.Maintenance, api.Versions{Running: version, Good: version}
		if step := s.run(t); step.Action != Stop || step.Host != "b" || len(s.log) != 0 {
			t.Errorf("with version %s: %+v after %q; want it to stop before it begins", version, step, s.log)
		}
	}
}

func TestUpdateWaitsForRedundancy(t *testing.T) {
	for want, hurt := range map[string]func(*site){
		"unknown": func(s *site) { s.Redundancy = api.Redundancy{} },
		"LAN B is down": func(s *site) {
			s.Redundancy = api.Redundancy{
				Reasons: []api.RedundancyReason{{Code: api.RedundancyLANDown, Text: "LAN B is down"}},
			}
		},
		"is off": func(s *site) { s.host("b").Problem = "it is off" },
	} {
		s := newSite()
		hurt(s)
		if step := Next(s.Site); step.Action != Wait || !strings.Contains(step.Reason, want) {
			t.Errorf("Next() = %+v; want it to wait: %s", step, want)
		}
	}
	s := newSite()
	s.host("a").ByHand, s.host("a").Problem = true, "installed by hand"
	if step := Next(s.Site); step.Action != Stop || step.Reason != "installed by hand" {
		t.Errorf("Next() = %+v; want it to stop", step)
	}
}

func TestAnOlderVersionDrainsNoHostUnlessItIsADowngrade(t *testing.T) {
	s := newSite()
	s.Target = "0.9"
	if step := Next(s.Site); step.Action != Stop {
		t.Errorf("Next() = %v; want %v", step, Stop)
	}
	s.Downgrade = true
	if step := Next(s.Site); step.Action != Install {
		t.Errorf("Next() with Downgrade = %v; want %v", step, Install)
	}
}

func TestUpdateDoesNotWaitForMoreHosts(t *testing.T) {
	s := Site{Target: "2", Hosts: []Host{{Name: "a", Service: plan.InService, Versions: api.Versions{Good: "1"}}}}
	s.Redundancy.Reasons = []api.RedundancyReason{{Code: api.RedundancyIncomplete}}
	if got := Next(s); got.Action != Drain {
		t.Errorf("Next() = %v; want a drain", got)
	}
}

func TestUpdateDoesNotWaitForTheVoteOfTheSecondHost(t *testing.T) {
	for _, tt := range []struct {
		hosts []string
		good  string
		want  Action
	}{{[]string{"a", "b"}, "1", Stop}, {[]string{"a", "b"}, "2", Done}, {[]string{"a", "b", "c"}, "1", Wait}} {
		s, status := Site{Target: "2", Leader: "a"}, api.Status{Leader: "a"}
		for _, name := range tt.hosts {
			s.Hosts = append(s.Hosts, Host{Name: name, Service: plan.InService, Versions: api.Versions{Good: tt.good}})
			status.Hosts = append(status.Hosts,
				api.HostStatus{Name: name, Role: "server", Service: plan.InService, Votes: name == "a", LastContactS: new(0.1)})
		}
		s.Redundancy = api.AssessRedundancy(status, 0)
		if got := Next(s); got.Action != tt.want {
			t.Errorf("hosts %q with version %s: Next() = %v; want %s", tt.hosts, tt.good, got, tt.want)
		}
	}
}
