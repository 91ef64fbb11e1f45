package control

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// standbySite returns two servers. Guest g runs on host a, has standby: warm, and has no standby yet.
func standbySite() *standbys {
	v := &standbys{
		state: replicated.State{Hosts: map[string]replicated.Host{}, Standbys: map[string]replicated.Move{}},
		facts: plan.Facts{Leader: "a", Guests: []plan.Guest{
			{Name: "g", MemoryMiB: 1000, WantRunning: true, Owner: "a", On: []string{"a"}, Settled: true},
		}},
		reports: map[string]api.AgedReport{"a": {}, "b": {}},
		lans:    []config.Link{{CapacityMbitPerS: 1000, ReserveMbitPerS: 100}},
	}
	for _, name := range []string{"a", "b"} {
		v.state.Hosts[name] = replicated.Host{
			Name: name, Role: replicated.Server, Service: plan.InService, MemoryMiB: 4000, Boot: "1",
		}
		v.facts.Hosts = append(v.facts.Hosts, plan.Host{Name: name, Service: plan.InService,
			Server: true, Contact: true, MemoryMiB: 4000})
	}
	g := replicated.Guest{WantRunning: true, Owner: "a", Epoch: 1, Instance: 1, MayRun: map[string]uint64{"a": 1}}
	g.Name, g.MemoryMiB, g.Standby = "g", 1000, plan.StandbyWarm
	v.state.Guests = map[string]replicated.Guest{"g": g}
	return v
}

func (v *standbys) editHost(name string, change func(*replicated.Host)) {
	h := v.state.Hosts[name]
	change(&h)
	v.state.Hosts[name] = h
}

func (v *standbys) editGuest(change func(*replicated.Guest)) {
	g := v.state.Guests["g"]
	change(&g)
	v.state.Guests["g"] = g
}

// report gives g the standby g-2, and makes r the newest report of its source.
func (v *standbys) report(r api.StandbyReport, age time.Duration) {
	v.state.Standbys["g"] = replicated.Move{ID: "g-2", Guest: "g", From: "a", To: "b", Phase: replicated.Ready}
	v.facts.Guests[0].StandbyHost = "b"
	v.reports["a"] = api.AgedReport{HostReport: api.HostReport{Standbys: map[string]api.StandbyReport{"g": r}}, Age: age}
}

var warmReport = api.StandbyReport{ID: "g-2", Warm: true, CopiedPercent: 100, MoveMs: 200}

func TestStandbyStateEvacuationTimeAndAlarm(t *testing.T) {
	auto := func(v *standbys) {
		v.editGuest(func(g *replicated.Guest) { g.Standby = plan.StandbyAuto })
		v.editHost("a", func(h *replicated.Host) { h.Prepared = true })
	}
	localDisk := func(v *standbys) { v.editGuest(func(g *replicated.Guest) { g.LocalDisk, g.DiskHost = true, "a" }) }
	for _, tt := range []struct {
		name              string
		change            func(*standbys)
		state, evacuation string
		alarm             bool // after a long time
	}{
		{"not wanted", func(v *standbys) { v.editGuest(func(g *replicated.Guest) { g.Standby = plan.StandbyAuto }) },
			"", "about 10 s", false},
		{"not begun", func(*standbys) {}, "preparing", "about 10 s", true},
		{"copying", func(v *standbys) { v.report(api.StandbyReport{ID: "g-2", CopiedPercent: 50}, 0) },
			"copying 50 % on b", "about 6 s", true},
		{"warm", func(v *standbys) { v.report(warmReport, 0) }, "warm on b", "0.4 s", false},
		{"lagging", func(v *standbys) { v.report(api.StandbyReport{ID: "g-2", CopiedPercent: 100}, 0) },
			"lagging on b", "unknown", true},
		{"the report of an earlier standby", func(v *standbys) { v.report(api.StandbyReport{ID: "g-1", Warm: true}, 0) },
			"preparing on b", "about 10 s", true},
		{"a silent host", func(v *standbys) { v.report(warmReport, time.Minute) }, "unknown on b", "unknown", true},
		{"a silent process", func(v *standbys) { v.report(api.StandbyReport{ID: "g-2", Warm: true, AgeMs: 9000}, 0) },
			"unknown on b", "unknown", true},
		{"failed", func(v *standbys) {
			v.editGuest(func(g *replicated.Guest) { g.LastStandby = replicated.EndedStandby{Reason: "x", Failed: true} })
		}, "none: the last attempt has failed", "about 10 s", true},
		{"no memory", func(v *standbys) {
			v.editHost("b", func(h *replicated.Host) { h.MemoryMiB = 10 })
			v.facts.Hosts[1].MemoryMiB = 10
		}, "none: ", "unknown", true},
		{"ruled out by the planner", func(v *standbys) { v.facts.Hosts[1].Contact = false },
			"none: the guest cannot move to b", "unknown", true},
		{"one server", func(v *standbys) { delete(v.state.Hosts, "b"); v.facts.Hosts = v.facts.Hosts[:1] },
			"none: the site has no other server", "unknown", false},
		{"the other server is lost", func(v *standbys) {
			v.editHost("b", func(h *replicated.Host) { h.Unreachable = true })
			v.facts.Hosts[1].Contact = false
		}, "none: host b is unreachable", "unknown", false},
		{"warm without a replica", localDisk, "none: host b has no replica", "about 10 s", true},
		{"auto without a replica", func(v *standbys) { auto(v); localDisk(v) }, "none: ", "about 10 s", false},
	} {
		v := standbySite()
		tt.change(v)
		state := ""
		if s := v.of("g"); s != nil {
			state = s.String()
		}
		if !strings.HasPrefix(state, tt.state) || (state == "") != (tt.state == "") {
			t.Errorf("%s: of() = %q; want %q", tt.name, state, tt.state)
		}
		if e := v.evacuation("a"); e.Summary() != tt.evacuation {
			t.Errorf("%s: evacuation() = %v; want %s", tt.name, e, tt.evacuation)
		}
		var cold coldSince
		for _, at := range []time.Duration{0, 90 * time.Second, 2 * time.Minute} {
			var alarms []api.Alarm
			alarms, cold = cold.alarms(*v, time.Hour+at)
			if want := tt.alarm && at == 2*time.Minute; (len(alarms) > 0) != want {
				t.Errorf("%s: after %v, alarms() = %v; want an alarm: %v", tt.name, at, alarms, want)
			}
		}
	}
}

func TestARebuiltStandbyGetsItsFullTimeAgain(t *testing.T) {
	for name, interrupt := range map[string]func(*standbys){
		"it was warm":             func(v *standbys) { v.report(warmReport, 0) },
		"the other host was lost": func(v *standbys) { v.editHost("b", func(h *replicated.Host) { h.Unreachable = true }) },
	} {
		between := standbySite()
		interrupt(between)
		_, cold := coldSince(nil).alarms(*standbySite(), 0)
		_, cold = cold.alarms(*between, time.Hour)
		if alarms, _ := cold.alarms(*standbySite(), time.Hour+time.Second); len(alarms) > 0 {
			t.Errorf("%s: alarms() = %v; want none", name, alarms)
		}
	}
}

func TestIfPreparedCountsTheRoomOfEarlierStandbys(t *testing.T) {
	v := standbySite()
	v.editGuest(func(g *replicated.Guest) { g.Standby = plan.StandbyAuto })
	v.editHost("b", func(h *replicated.Host) { h.MemoryMiB = 1500 })
	for name, policy := range map[string]plan.StandbyPolicy{"h": plan.StandbyAuto, "i": plan.StandbyOff} {
		g := v.state.Guests["g"]
		g.Name, g.Standby = name, policy
		v.state.Guests[name] = g
	}
	a := v.ifPrepared("a")
	want := []string{"g gets a standby on b", "h gets no standby now: the standbys of other", "i gets no standby: it has"}
	for i, line := range want {
		if len(a.Plan) != len(want) || !strings.Contains(a.Plan[i], line) || a.Remaining != 1 {
			t.Fatalf("ifPrepared() = %+v; want %q, and 1 remaining", a, want)
		}
	}
	if v.state.Hosts["a"].Prepared || len(v.state.Standbys) > 0 {
		t.Error("ifPrepared() has changed the cluster state")
	}
}

func TestFollowPreparation(t *testing.T) {
	for _, tt := range []struct {
		name  string
		later func(*standbys) // after 3 s
		want  string
	}{
		{"warm", func(v *standbys) { v.report(warmReport, 0) }, "preparing, warm, prepared after 3s: 0.4 s"},
		{"no room", func(v *standbys) { v.editHost("b", func(h *replicated.Host) { h.MemoryMiB = 10 }) },
			"preparing, none, standbyrefused after 8s: about 10 s"},
		{"stuck", func(*standbys) {}, "preparing, standbyrefused after 1m37.5s: about 10 s"},
		{"withdrawn", func(v *standbys) { v.editHost("a", func(h *replicated.Host) { h.Prepared = false }) },
			"preparing, standbycancelled after 3s"},
	} {
		synctest.Test(t, func(t *testing.T) {
			v, began, got := standbySite(), time.Now(), ""
			v.editHost("a", func(h *replicated.Host) { h.Prepared = true })
			err := followPreparation(context.Background(), "a", func() standbys {
				if time.Since(began) >= 3*time.Second {
					tt.later(v)
				}
				return *v
			}, func(p api.Progress) {
				if !p.Final {
					got += p.Standby.Summary() + ", "
					return
				}
				if got += fmt.Sprint(p.Phase, p.Outcome, " after ", time.Since(began).String()); p.Evacuation != nil {
					got += ": " + p.Evacuation.Summary()
				}
			})
			if err != nil || got != tt.want {
				t.Errorf("%s: followPreparation() sent %q, %v; want %q", tt.name, got, err, tt.want)
			}
		})
	}
}
