package stationbus

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
	"bumpless/watchdog/deadline"
)

// bay builds the Evidence for a test. It starts as a healthy site with guest main1 on server a and main2 on server b.
type bay struct{ Evidence }

func newBay() *bay {
	b := &bay{Evidence{State: replicated.NewState(), Reports: map[string]Report{}, Moved: map[string]bool{}}}
	for guest, host := range map[string]string{"main1": "a", "main2": "b"} {
		b.Guests = append(b.Guests, config.Guest{
			Name:            guest,
			MAC:             "02:00:00:00:00:01",
			RedundancyGroup: "bay-1",
			BudgetMs:        500,
			Streams:         []config.Stream{{GOOSE: "trip"}, {SV: "currents"}},
		})
		b.State.Guests[guest] = replicated.Guest{
			GuestSpec:   replicated.GuestSpec{Name: guest, Group: "bay-1"},
			WantRunning: true,
			Owner:       host,
			Instance:    3,
			MayRun:      map[string]uint64{host: 3},
		}
		fine := api.GuestReport{Streams: api.StreamsReport{Count: 2}}
		guests := map[string]api.GuestReport{"main1": fine, "main2": fine}
		fine.Epoch, fine.Status = 3, agent.Running
		guests[guest] = fine
		b.Reports[host] = Report{GuestsReport: api.GuestsReport{Guests: guests}}
	}
	return b
}

// report changes what the given servers report about main2.
func (b *bay) report(hosts string, change func(*api.GuestReport)) {
	for _, host := range strings.Split(hosts, "") {
		r := b.Reports[host].Guests["main2"]
		change(&r)
		b.Reports[host].Guests["main2"] = r
	}
}

func (b *bay) main2(change func(*replicated.Guest)) {
	g := b.State.Guests["main2"]
	change(&g)
	b.State.Guests["main2"] = g
}

// miss makes the given servers report that none of a guest's streams has arrived for ms milliseconds.
func (b *bay) miss(hosts, guest string, ms int64) {
	for _, host := range strings.Split(hosts, "") {
		r, lost := b.Reports[host].Guests[guest], api.StreamFault{Ref: "trip", State: deadline.Lost, Overdue: true}
		lost.ForMs = ms
		r.Streams.Overdue, r.Streams.Faults = 2, []api.StreamFault{lost, lost}
		b.Reports[host].Guests[guest] = r
	}
}

func (b *bay) fault(hosts string, f api.StreamFault) {
	f.Ref = "trip"
	b.report(hosts, func(r *api.GuestReport) { r.Streams.Faults = []api.StreamFault{f} })
}

func (b *bay) bus(host, cutOff string, quietMs int64) {
	r := b.Reports[host]
	r.CutOff, r.QuietMs = cutOff, quietMs
	b.Reports[host] = r
}

func (b *bay) withoutStreams() {
	for i := range b.Guests {
		b.Guests[i].Streams = nil
	}
}

// alarms returns the ids of the alarms that are raised once the bay's state has been unchanged for the duration d.
func (b *bay) alarms(d time.Duration) string {
	var t AlarmTracker
	t.Alarms(b.Evidence, 0)
	var ids []string
	for _, a := range t.Alarms(b.Evidence, d) {
		ids = append(ids, string(a.ID))
	}
	slices.Sort(ids)
	return strings.Join(slices.Compact(ids), " ")
}

func TestGroupStateAndAlarms(t *testing.T) {
	const one = " group.one-left"
	for _, tt := range []struct {
		name   string
		change func(*bay)
		want   string // the condition of main2, the state of the group, and the alarms after a minute
	}{
		{"healthy", func(*bay) {}, "able protected"},
		{"hung", func(b *bay) { b.miss("ab", "main2", 300) }, "silent degraded" + one + " guest.silent"},
		{"briefly late", func(b *bay) { b.miss("ab", "main2", 100) }, "able protected"},
		{"both hung", func(b *bay) { b.miss("ab", "main1", 300); b.miss("ab", "main2", 300) },
			"silent unprotected group.unprotected guest.silent"},
		{"test mode", func(b *bay) { b.fault("ab", api.StreamFault{State: deadline.InTest, ForMs: 300}) },
			"impaired degraded" + one + " stream.not-valid"},
		{"one stream lost", func(b *bay) {
			b.fault("b", api.StreamFault{State: deadline.Lost, Overdue: true, ForMs: 300})
		}, "impaired degraded" + one + " stream.late"},
		{"heartbeat missed", func(b *bay) {
			b.report("b", func(r *api.GuestReport) {
				r.Heartbeat = &api.StreamFault{Kind: deadline.Heartbeat, State: deadline.Lost, ForMs: 300}
			})
		}, "impaired degraded" + one + " guest.heartbeat"},
		{"booting", func(b *bay) {
			b.miss("ab", "main2", 9000)
			b.report("b", func(r *api.GuestReport) { r.Booting = true })
		}, "starting degraded" + one},
		{"panicked", func(b *bay) { b.report("b", func(r *api.GuestReport) { r.Status = agent.Panicked }) },
			"panicked degraded" + one},
		{"halted", func(b *bay) { b.report("b", func(r *api.GuestReport) { r.Status = agent.Paused }) },
			"halted degraded" + one + " guest.down"},
		{"start fails", func(b *bay) { b.report("b", func(r *api.GuestReport) { r.Status, r.StartError = "", "no" }) },
			"start-failed degraded" + one + " guest.down"},
		{"only an old instance", func(b *bay) { b.main2(func(g *replicated.Guest) { g.Instance++ }) },
			"down degraded" + one + " guest.down"},
		{"stopped", func(b *bay) { b.main2(func(g *replicated.Guest) { g.WantRunning = false }) },
			"stopped degraded" + one},

		{"outdated cluster state", func(b *bay) {
			b.main2(func(g *replicated.Guest) { g.WantRunning, g.Owner, g.Instance = false, "a", 1 })
		}, "able protected"},
		{"no cluster state", func(b *bay) { b.State = replicated.NewState() }, "able protected"},
		{"no report", func(b *bay) { clear(b.Reports) }, "unknown unknown group.unprotected guest.unknown"},
		{"daemon of b dead, streams on time", func(b *bay) { delete(b.Reports, "b") }, "able protected"},
		{"daemon of b dead, no streams", func(b *bay) { delete(b.Reports, "b"); b.withoutStreams() },
			"unknown degraded" + one + " guest.unknown"},
		{"b dead, its last report still valid", func(b *bay) { b.miss("a", "main2", 300) },
			"silent degraded" + one + " guest.silent"},
		{"b dead, nothing else on the bus", func(b *bay) {
			b.miss("a", "main2", 300)
			b.bus("a", "", 400)
			b.Reports["b"] = Report{b.Reports["b"].GuestsReport, 500 * time.Millisecond}
		}, "unknown degraded" + one + " guest.unknown"},
		{"cable of b pulled", func(b *bay) { b.bus("b", "no carrier", 900); b.miss("b", "main1", 800) },
			"silent degraded" + one + " guest.silent"},
		{"switch drops the frames of b", func(b *bay) {
			b.bus("b", "", 900)
			b.miss("b", "main1", 800)
			b.miss("a", "main2", 800)
		}, "silent degraded" + one + " guest.silent"},
		{"switch drops all frames", func(b *bay) {
			b.bus("a", "", 900)
			b.bus("b", "", 900)
			b.miss("b", "main1", 800)
			b.miss("a", "main2", 800)
		}, "unknown unknown group.unprotected guest.unknown"},
		{"a too busy", func(b *bay) { b.fault("a", api.StreamFault{State: deadline.Unknown, ForMs: 9000}) },
			"able protected"},
		{"both too busy", func(b *bay) { b.fault("ab", api.StreamFault{State: deadline.Unknown, ForMs: 9000}) },
			"unknown degraded" + one + " guest.unknown"},

		{"move within the budget", func(b *bay) {
			b.Moved["main2"] = true
			b.miss("ab", "main2", 500)
			b.report("b", func(r *api.GuestReport) { r.Status = agent.Paused })
		}, "able protected"},
		{"move beyond the budget", func(b *bay) { b.Moved["main2"] = true; b.miss("ab", "main2", 800) },
			"silent degraded" + one + " guest.silent"},
		{"samples lost in a move", func(b *bay) {
			b.Moved["main2"] = true
			b.fault("ab", api.StreamFault{State: deadline.Late, ForMs: 1900, MissingMs: 500})
		}, "able protected"},
		{"samples lost without a move", func(b *bay) {
			b.fault("ab", api.StreamFault{State: deadline.Late, ForMs: 300, MissingMs: 5})
		}, "impaired degraded" + one + " stream.late"},
		{"move finished before the reports", func(b *bay) {
			b.Moved["main2"] = true
			b.main2(func(g *replicated.Guest) { g.Owner, g.Instance = "a", 4 })
			b.report("a", func(r *api.GuestReport) { r.Epoch, r.Status = 4, agent.Incoming })
		}, "able protected"},
		{"move in doubt", func(b *bay) {
			b.withoutStreams()
			b.Moved["main2"], b.State.Moves["main2"] = true, replicated.Move{Phase: replicated.InDoubt}
			b.report("b", func(r *api.GuestReport) { r.Status = agent.Paused })
		}, "halted degraded" + one + " guest.down"},
	} {
		for _, self := range []string{"a", "b", "witness"} {
			b := newBay()
			b.Self = self
			tt.change(b)
			a, g := b.Ability("main2"), b.Groups()[0]
			got := strings.TrimSpace(fmt.Sprint(a.Condition, " ", g.State, " ", b.alarms(time.Minute)))
			if got != tt.want {
				t.Errorf("%s, on %s: got %q (%s); want %q", tt.name, self, got, g, tt.want)
			}
			if !a.Able() && (!strings.Contains(g.Reason, "main2") || a.Reason == "") {
				t.Errorf("%s: the reason is %q; want one that names main2", tt.name, g.Reason)
			}
		}
	}
}

func TestOnlyPassingConditionsDelayTheirAlarms(t *testing.T) {
	hung, unknown, down := newBay(), newBay(), newBay()
	hung.miss("ab", "main2", 300)
	clear(unknown.Reports)
	down.main2(func(g *replicated.Guest) { g.Instance++ })
	got := []string{hung.alarms(0), unknown.alarms(unknownDelay - 1), down.alarms(downDelay - 1)}
	if want := []string{"group.one-left guest.silent", "", "group.one-left"}; !slices.Equal(got, want) {
		t.Errorf("alarms = %q; want %q", got, want)
	}
}

func TestYoungFaultIsAnObstacleButNoAlarm(t *testing.T) {
	b := newBay()
	b.Self = "a"
	b.miss("ab", "main2", 10)
	if a := b.Ability("main2"); !a.Able() || a.Obstacle() == "" {
		t.Errorf("Ability() = %+v; want able, with an obstacle", a)
	}
}

func TestExternalPartnerIsOneMember(t *testing.T) {
	b := newBay()
	for i, g := range b.Guests {
		b.Guests[i].Streams = append(g.Streams, config.Stream{GOOSE: "relay", OfPartner: true})
	}
	r := b.Reports["a"].Guests["main1"]
	r.Partner = api.StreamsReport{Count: 1}
	b.Reports["a"].Guests["main1"] = r
	if got, want := b.Groups()[0].String(), "bay-1: PROTECTED (3 of 3)"; got != want {
		t.Errorf("Groups() = %q; want %q", got, want)
	}
}

// A protection guest with one faulty stream may still be able to trip, so commands that would interrupt it are refused
// while its redundant partner is down.
func TestGateKeepsAnImpairedLastProtection(t *testing.T) {
	lost := api.StreamFault{State: deadline.Lost, Overdue: true, ForMs: 1000}
	missBeat := func(b *bay) {
		beat := lost
		beat.Kind = deadline.Heartbeat
		b.report("b", func(r *api.GuestReport) { r.Heartbeat = &beat })
	}
	for _, tt := range []struct {
		name    string
		change  func(*bay)
		refused bool
	}{
		{"one of two streams is lost", func(b *bay) { b.fault("ab", lost) }, true},
		{"only the other server sees a fault", func(b *bay) {
			b.fault("a", api.StreamFault{State: deadline.Late, ForMs: 1000})
		}, true},
		{"the streams are on time, the heartbeat is lost", missBeat, true},
		{"all streams are lost", func(b *bay) { b.miss("ab", "main2", 1000) }, false},
		{"the heartbeat is its only sign of life", func(b *bay) { b.withoutStreams(); missBeat(b) }, false},
	} {
		b := newBay()
		main1 := b.State.Guests["main1"]
		main1.WantRunning = false
		b.State.Guests["main1"] = main1
		tt.change(b)
		_, refusal := b.State.Gate(replicated.Command{
			SetPower:     &replicated.SetPower{Guest: "main2", To: replicated.PowerOff},
			Observations: new(b.Observations(time.Second)),
		})
		if (refusal != nil) != tt.refused {
			t.Errorf("%s: Gate(stop main2) = %v; want refused = %v", tt.name, refusal, tt.refused)
		}
	}
}

func TestStatusAndGateNameAnUnsupervisedPartner(t *testing.T) {
	b := newBay()
	b.Guests[slices.IndexFunc(b.Guests, func(g config.Guest) bool { return g.Name == "main2" })].Streams = nil
	if got, want := b.Groups()[0].String(), "bay-1: PROTECTED (2 of 2); unsupervised: main2"; got != want {
		t.Errorf("Groups() = %q; want %q", got, want)
	}
	for guest, want := range map[string][]string{"main1": {"main2"}, "main2": nil} {
		c := replicated.Command{
			SetPower:     &replicated.SetPower{Guest: guest, To: replicated.PowerOff},
			Observations: new(b.Observations(time.Second)),
		}
		_, refusal := b.State.Gate(c)
		if got := b.State.Unsupervised(c); refusal != nil || !slices.Equal(got, want) {
			t.Errorf("stop %s: Gate() = %v, Unsupervised() = %q; want no refusal, and %q", guest, refusal, got, want)
		}
	}
}

func TestAlarmSpeaksOfTripsOnlyForAProtection(t *testing.T) {
	for _, group := range []string{"bay-1", ""} {
		b := newBay()
		b.Guests[0].RedundancyGroup, b.Guests[1].RedundancyGroup = group, group
		b.report("b", func(r *api.GuestReport) { r.Status = agent.Paused })
		alarms := new(AlarmTracker).Alarms(b.Evidence, time.Hour)
		if len(alarms) == 0 || strings.Contains(alarms[0].Text, "trip") != (group != "") {
			t.Errorf("in the group %q: Alarms() = %+v; want \"trip\" only in a group", group, alarms)
		}
	}
}

func TestAReportFromBeforeTheEndOfABootDoesNotMakeAGuestSilent(t *testing.T) {
	for _, c := range []struct {
		bootedMs int64
		age      time.Duration // of the other server's report
		want     api.Condition
	}{
		{100, 0, api.ConditionAble},
		{600, 500 * time.Millisecond, api.ConditionAble},
		{900, 500 * time.Millisecond, api.ConditionSilent},
		{0, 500 * time.Millisecond, api.ConditionSilent},
	} {
		b := newBay()
		b.miss("a", "main2", 20_000)
		b.report("b", func(r *api.GuestReport) { r.BootedMs = c.bootedMs })
		r := b.Reports["a"]
		r.Age = c.age
		b.Reports["a"] = r
		if got := b.Ability("main2").Condition; got != c.want {
			t.Errorf("booted %d ms ago, report %v old: Ability() = %s; want %s", c.bootedMs, c.age, got, c.want)
		}
	}
}
