package api

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"bumpless/ha/plan"
)

func TestAssessRedundancy(t *testing.T) {
	const lease = 3 * time.Second
	fresh, old := new(0.5), new(10.0)
	gap := func(gap plan.Gap) func(*Status) {
		return func(s *Status) { s.IfLost = []plan.Loss{{Host: "a", Guests: []plan.Fate{{Guest: "g", Gap: gap}}}} }
	}
	for _, tt := range []struct {
		name   string
		lease  time.Duration
		change func(*Status)
		want   string
	}{
		{"healthy", lease, func(*Status) {}, ""},
		{"no leader", lease, func(s *Status) { s.Leader = "" }, "no-leader "},
		{"drained", lease, func(s *Status) { s.Hosts[1].Service = "maintenance" }, "host-out-of-service b"},
		{"asleep", lease, func(s *Status) { s.Hosts[1] = HostStatus{Name: "b", Role: "server", Sleep: "asleep"} },
			""},
		{"removed", lease, func(s *Status) { s.Hosts = append(s.Hosts, HostStatus{Name: "c", Service: "removed"}) }, ""},
		{"witness removed", lease, func(s *Status) { s.Hosts[2].Service, s.Paths[1].Paths = "removed", nil },
			"incomplete "},
		{"one host", lease, func(s *Status) { s.Hosts, s.Paths, s.Guests = s.Hosts[:1], nil, nil }, "incomplete "},
		{"one server", lease, func(s *Status) { s.Hosts[1].Role = "witness" }, "incomplete "},
		{"unknown hosts", lease, func(s *Status) { s.Hosts = nil }, "incomplete "},
		{"no vote", lease, func(s *Status) { s.Hosts[2].Votes = false }, "host-without-vote w"},
		{"old lease", lease, func(s *Status) { s.Hosts[1].LastContactS = old }, "host-unreachable b"},
		{"old lease of a minute", time.Minute, func(s *Status) { s.Hosts[1].LastContactS = old }, ""},
		{"unknown lease", lease, func(s *Status) { s.Hosts[1].LastContactS = nil }, "host-unreachable b"},
		{"witness off", lease, func(s *Status) { s.Paths[1].Paths[0].LastContactS = old }, "host-unreachable w"},
		{"witness never seen", lease, func(s *Status) { s.Paths[1].Paths[0].LastContactS = nil }, "host-unreachable w"},
		{"LAN B down", lease, func(s *Status) { s.Paths[0].Paths[1].LastContactS = old }, "lan-down b/lan-b"},
		{"not on LAN B", lease, func(s *Status) { s.Paths[0].Paths[1].LastContactS = nil }, ""},
		{"moving", lease, func(s *Status) { s.Guests[0].Move = "g-2" }, "guest-moving g"},
		{"no owner", lease, func(s *Status) { s.Guests[0].Owner = "" }, "guest-down g"},
		{"two hosts", lease, func(s *Status) { s.Guests[0].MayRun = []string{"a", "b"} }, "guest-down g"},
		{"does not start", lease, func(s *Status) { s.Guests[0].StartError = "no such disk" }, "guest-down g"},
		{"failing", lease, func(s *Status) { s.Hosts[1].Health = "failing" }, "host-failing b"},
		{"no memory free", lease, gap(plan.GapCapacity), "no-failover g"},
		{"replica out of date", lease, gap(plan.GapReplica), "no-failover g"},
		{"no replica yet", lease, func(s *Status) { s.Guests[0].WantsReplica = true }, "no-replica g"},
		{"replica in sync", lease,
			func(s *Status) { s.Guests[0].WantsReplica, s.Guests[0].Replica = true, &Replica{InSync: true} }, ""},
		{"partner not able", lease, gap(plan.GapPartner), "no-partner g"},
		{"no failover by design", lease, gap(plan.GapByDesign), ""},
		{"stopped", lease, func(s *Status) { s.Guests[0] = Guest{Name: "g"} }, ""},
	} {
		s := Status{
			Host:   "a",
			Leader: "a",
			Hosts: []HostStatus{
				{Name: "a", Role: "server", Service: "in-service", Votes: true, LastContactS: fresh},
				{Name: "b", Role: "server", Service: "in-service", Votes: true, LastContactS: fresh},
				{Name: "w", Role: "witness", Service: "in-service", Votes: true},
			},
			Paths: []HostPaths{
				{Host: "b", Paths: []PathStatus{{LastContactS: fresh}, {LastContactS: fresh}}},
				{Host: "w", Paths: []PathStatus{{LastContactS: fresh}}},
			},
			Guests: []Guest{{Name: "g", WantRunning: true, Owner: "a", MayRun: []string{"a"}}},
		}
		tt.change(&s)
		r := AssessRedundancy(s, tt.lease)
		var reasons []string
		for _, reason := range r.Reasons {
			reasons = append(reasons, fmt.Sprint(reason.Code, " ", reason.Subject))
		}
		got := strings.Join(reasons, ", ")
		if ignored := r.IgnoringPartners(); ignored.Redundant != (got == "" || got == "no-partner g") {
			t.Errorf("%s: IgnoringPartners() = %+v with the reasons %q", tt.name, ignored, got)
		}
		if got != tt.want || r.Redundant != (got == "") || r.Redundant != (r.Missing() == "") {
			t.Errorf("%s: AssessRedundancy() = %+v; want the reasons %q", tt.name, r, tt.want)
		}
	}
}

func TestUnknownRedundancyIsMissing(t *testing.T) {
	if got := (Redundancy{}).Missing(); got == "" {
		t.Error(`Redundancy{}.Missing() = ""; want a reason`)
	}
}

func TestForcedRedundancyIgnoresOnlyPartners(t *testing.T) {
	for subject, want := range map[Subject]bool{{Guest: "main2"}: true, {Guest: "scada"}: false, {Host: "a"}: false} {
		s := Status{
			Guests:     []Guest{{Name: "main2", Group: "bay-1"}, {Name: "scada"}},
			Redundancy: Redundancy{Reasons: []RedundancyReason{{Subject: subject}}},
		}
		if got := s.ForcedRedundancy().Redundant; got != want {
			t.Errorf("with a reason about %+v, ForcedRedundancy().Redundant = %v; want %v", subject, got, want)
		}
	}
	if (Status{}).ForcedRedundancy().Redundant {
		t.Error("ForcedRedundancy() of an unknown redundancy is redundant")
	}
}

func TestForcedUpdateDoesNotWaitForAReplicaThatKeepsFailing(t *testing.T) {
	failing := Replica{Progress: ReplicaProgress{Failing: true}}
	for name, c := range map[string]struct {
		group, otherGap string
		replica         Replica
		drill, update   bool
	}{
		"a resynchronisation":              {},
		"a partner's resynchronisation":    {group: "bay"},
		"a failing replica":                {replica: failing, update: true},
		"a partner's failing replica":      {group: "bay", replica: failing, drill: true, update: true},
		"a failing replica, and other gap": {replica: failing, otherGap: string(plan.GapCapacity)},
		"a replica that differs":           {replica: Replica{InSync: true, Flaw: "it differs"}, update: true},
	} {
		running := Guest{Name: "g", Group: c.group, WantRunning: true, Owner: "a", MayRun: []string{"a"},
			WantsReplica: true, Replica: &c.replica}
		s := Status{Leader: "a", Guests: []Guest{running, {Name: "other"}}, IfLost: []plan.Loss{{
			Host:   "a",
			Guests: []plan.Fate{{Guest: "g", Gap: plan.GapReplica}, {Guest: "other", Gap: plan.Gap(c.otherGap)}},
		}}}
		for _, host := range []string{"a", "b", "c"} {
			s.Hosts = append(s.Hosts,
				HostStatus{Name: host, Role: "server", Service: "in-service", Votes: true, LastContactS: new(0.5)})
		}
		s.Redundancy = AssessRedundancy(s, time.Second)
		drill, update := s.ForcedRedundancy(), s.ForcedUpdateRedundancy()
		if s.Redundancy.Redundant || drill.Redundant != c.drill || update.Redundant != c.update {
			t.Errorf("%s: redundant = %v, for a forced drill %v, for a forced update %v; want false, %v, %v", name,
				s.Redundancy.Redundant, drill.Redundant, update.Redundant, c.drill, c.update)
		}
	}
}
