package replicated

import (
	"testing"

	"bumpless/ha/plan"
)

func (l *log) drain(host string) *log {
	l.t.Helper()
	l.do(operator, Command{SetMaintenance: &SetMaintenance{Host: host, On: true}})
	return l
}

func (l *log) withHealth(host string, state plan.HealthState) *log {
	l.t.Helper()
	l.do(asHost(host), Command{ReportHealth: &ReportHealth{Host: host, Health: plan.Health{State: state}}})
	return l
}

func (l *log) keepApart() *log {
	l.t.Helper()
	c := settings("apart", server("a"), server("b"), server("c"), HostSpec{Name: "w", Role: Witness})
	c.KeepApart = true
	return l.configure(c)
}

func TestPlacementOfPartners(t *testing.T) {
	move := func(cause plan.Cause, to string) Command {
		return Command{BeginMove: &BeginMove{ID: "main1-2", Guest: "main1", To: to, Epoch: 1, Cause: cause}}
	}
	start := func(to string, beside bool) Command {
		return Command{Assign: &Assign{Guest: "main1", To: to, Epoch: 1, BesidePartner: beside}}
	}
	ownCPUs := func(l *log) {
		l.setSpec(GuestSpec{Name: "main1", Group: "protection", OwnCPUs: 1}).drain("a")
	}
	leader := asHost("w")
	for _, tt := range []struct {
		name    string
		prepare func(*log)
		by      Requester
		command Command
		want    Code
	}{
		{"a drain shares", func(l *log) { l.drain("a") }, leader, move(plan.CauseDrain, "b"), ""},
		{"an evacuation shares", func(l *log) { l.withHealth("a", plan.Failing) }, leader,
			move(plan.CauseEvacuation, "b"), ""},
		{"the leader does not share without need", func(*log) {}, leader, move(plan.CauseDrain, "b"), AntiAffinity},
		{"the site forbids a drain to share", func(l *log) { l.keepApart().drain("a") }, leader,
			move(plan.CauseDrain, "b"), AntiAffinity},
		{"sharing needs CPUs", ownCPUs, leader, move(plan.CauseDrain, "b"), InsufficientResources},
		{"a user must use a free server", func(*log) {}, operator, move("", "b"), AntiAffinity},
		{"a user shares if no server is free", func(l *log) { l.drain("c") }, operator, move("", "b"), ""},
		{"the site forbids a user to share", func(l *log) { l.keepApart().drain("c") }, engineer, move("", "b"),
			AntiAffinity},
		{"a failover shares", func(l *log) { l.gone("a") }, leader, start("b", true), ""},
		{"a start does not share by accident", func(l *log) { l.gone("a") }, leader, start("b", false), AntiAffinity},
		{"the site forbids a failover to share", func(l *log) { l.keepApart().gone("a") }, leader, start("b", true),
			AntiAffinity},
		{"a drain uses a degraded host", func(l *log) { l.drain("a").withHealth("c", plan.Degraded) }, leader,
			move(plan.CauseDrain, "c"), ""},
		{"a drain does not use a failing host", func(l *log) { l.drain("a").withHealth("c", plan.Failing) }, leader,
			move(plan.CauseDrain, "c"), Unhealthy},
		{"an optional move does not use a degraded host", func(l *log) { l.withHealth("c", plan.Degraded) }, leader,
			move(plan.CauseSpread, "c"), Unhealthy},
		{"a draining host gives up a crashed guest", func(l *log) { l.drain("a") }, asHost("a"), start("a", false),
			NotInService},
		{"a draining host restarts a guest whose only disk it has", func(l *log) {
			l.setSpec(GuestSpec{Name: "main1", Group: "protection", LocalDisk: true}).drain("a")
		}, asHost("a"), start("a", false), ""},
	} {
		l := site(t).place("main1", "a").place("main2", "b")
		tt.prepare(l)
		if r := l.try(tt.by, tt.command); r.Code != tt.want {
			t.Errorf("%s: Apply() = %q (%s); want %q", tt.name, r.Code, r.Text, tt.want)
		}
	}
}

// The configuration may be changed to forbid both guests of a redundant pair on one host while such a pair already
// shares a host. If one of the two guests crashes, it must still be restarted on that host.
func TestPartnerRestartsOnSharedHost(t *testing.T) {
	l := site(t).place("main2", "b")
	l.do(asHost("w"), Command{Assign: &Assign{Guest: "main1", To: "b", BesidePartner: true}})
	l.keepApart().do(asHost("b"), Command{Assign: &Assign{Guest: "main1", To: "b", Epoch: 1}})
}
