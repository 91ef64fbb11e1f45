package control

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// referenceFacts returns a typical site. The guests named main1 and gateway run on host a, and main2 on host b.
func referenceFacts() plan.Facts {
	host := func(name string) plan.Host {
		return plan.Host{Name: name, Service: plan.InService,
			Server: name != "w", Contact: true, Votes: true, MemoryMiB: 4096}
	}
	guest := func(name, host, group string, failover plan.Failover) plan.Guest {
		return plan.Guest{Name: name, Group: group, Failover: failover, MemoryMiB: 1024, WantRunning: true,
			Owner: host, On: []string{host}, Settled: true, DiskHost: host}
	}
	f := plan.Facts{
		Leader: "w",
		Hosts:  []plan.Host{host("a"), host("b"), host("w")},
		Guests: []plan.Guest{
			guest("gateway", "a", "", "auto"),
			guest("main1", "a", "bay", "pinned"),
			guest("main2", "b", "bay", "pinned"),
		},
	}
	f.Guests[0].ReplicaHost, f.Guests[0].Replicated = "b", true
	return f
}

func TestPlacementAlarms(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(*plan.Facts)
		want   string
	}{
		{"healthy", func(*plan.Facts) {}, ""},
		{"no memory for the gateway", func(f *plan.Facts) { f.Hosts[1].MemoryMiB = 1024 }, "site.cannot-lose a"},
		{"the replica has its own alarm", func(f *plan.Facts) { f.Guests[0].ReplicaHost = "" }, ""},
		{"maintenance", func(f *plan.Facts) {
			f.Hosts[1].Service, f.Guests[2].Owner, f.Guests[2].On = "maintenance", "a", []string{"a"}
		}, "group.shares-host a/bay"},
		{"a drain proceeds", func(f *plan.Facts) { f.Hosts[1].Service = "draining" }, ""},
		{"a drain may not share", func(f *plan.Facts) { f.Hosts[1].Service, f.KeepApart = "draining", true },
			"drain.stalled b"},
		{"a drain keeps failing", func(f *plan.Facts) { f.Hosts[1].Service, f.Guests[2].Tries = "draining", 3 },
			"drain.stalled b"},
	} {
		f := referenceFacts()
		tt.change(&f)
		var got []string
		for _, a := range slices.Concat(sharingAlarms(f), cannotLoseAlarms(f), stallAlarms(f)) {
			got = append(got, fmt.Sprint(a.ID, " ", a.Subject))
		}
		if strings.Join(got, "; ") != tt.want {
			t.Errorf("%s: alarms = %q; want %q", tt.name, got, tt.want)
		}
	}
}

func TestMaintenanceOverdue(t *testing.T) {
	began := time.UnixMilli(1_800_000_000_000)
	for _, tt := range []struct {
		service plan.Service
		sleep   plan.Sleep
		after   time.Duration
		want    int
	}{
		{plan.Maintenance, "", 7 * time.Hour, 0},
		{plan.Maintenance, "", 9 * time.Hour, 1},
		{plan.Maintenance, plan.Asleep, 9 * time.Hour, 0},
		{plan.InService, "", 9 * time.Hour, 0},
	} {
		h := replicated.Host{Service: tt.service, Sleep: tt.sleep, By: replicated.Requester{AtMs: began.UnixMilli()}}
		s := replicated.State{Hosts: map[string]replicated.Host{"a": h}}
		if got := overdueAlarms(s, began.Add(tt.after)); len(got) != tt.want {
			t.Errorf("%+v: overdueAlarms() = %v; want %d", tt, got, tt.want)
		}
	}
}

func TestAForgottenPreparationRaisesAnAlarm(t *testing.T) {
	began := time.UnixMilli(1_800_000_000_000)
	h := replicated.Host{Service: plan.InService, Prepared: true,
		PreparedBy: replicated.Requester{AtMs: began.UnixMilli()}}
	s := replicated.State{Hosts: map[string]replicated.Host{"a": h}}
	early, late := overdueAlarms(s, began.Add(7*time.Hour)), overdueAlarms(s, began.Add(9*time.Hour))
	if len(early) != 0 || len(late) != 1 || !late[0].Is(api.AlarmStillPrepared) {
		t.Errorf("overdueAlarms() = %v after 7 hours, and %v after 9 hours; want only the later alarm", early, late)
	}
}

func TestNotRedundantIfGuestCannotFailOver(t *testing.T) {
	for name, spoil := range map[string]func(*plan.Facts, *api.Status){
		"":                                       func(*plan.Facts, *api.Status) {},
		"the other server is failing":            func(_ *plan.Facts, s *api.Status) { s.Hosts[0].Health = "failing" },
		"the other server has no memory free":    func(f *plan.Facts, _ *api.Status) { f.Hosts[1].MemoryMiB = 1024 },
		"the replica of the disk is out of date": func(f *plan.Facts, _ *api.Status) { f.Guests[0].ReplicaHost = "" },
		"the guest does not start":               func(_ *plan.Facts, s *api.Status) { s.Guests[0].StartError = "no such disk" },
		"a partner is silent":                    func(f *plan.Facts, _ *api.Status) { f.Guests[2].Unable = "silent" },
		"the partners share a server": func(f *plan.Facts, _ *api.Status) {
			f.Guests[2].Owner, f.Guests[2].On = "a", []string{"a"}
		},
	} {
		f := referenceFacts()
		s := api.Status{
			Leader: "w",
			Hosts: []api.HostStatus{
				{Name: "b", Role: "server", Service: "in-service", Votes: true, LastContactS: new(0.1)},
				{Name: "a", Role: "server", Service: "in-service", Votes: true, LastContactS: new(0.1)},
				{Name: "w", Role: "witness", Service: "in-service", Votes: true},
			},
			Guests: []api.Guest{{Name: "gateway", WantRunning: true, Owner: "a", MayRun: []string{"a"}}},
		}
		spoil(&f, &s)
		s.IfLost = losses(f)
		if r := api.AssessRedundancy(s, 3*time.Second); r.Redundant != (name == "") {
			t.Errorf("%q: AssessRedundancy() = %+v; want redundant only if nothing is wrong", name, r)
		}
	}
}
