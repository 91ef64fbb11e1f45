package ied

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/frontend"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
	"bumpless/iec61850/data"
	"bumpless/iec61850/model"
	hardware "bumpless/watchdog/health"
)

const domain = "BUMPLESS1LD0"

func sampleDevice() Device {
	return Device{
		Name: "BUMPLESS1", Site: "north <&>", Host: "host-a", Number: 1, Bus: "br-bus", TimeSource: "PTP", Drain: true,
		GOOSE: &Destination{MAC: [6]byte{1, 0x0c, 0xcd, 1, 1, 1}, APPID: 0x3f01, VLAN: 1006},
	}
}

// sampleView returns a healthy site.
func sampleView() api.View {
	v := api.View{Release: "1.0", ClockSynchronised: true, Status: api.Status{
		Host: "host-a", Leader: "host-b", AtMs: 1_800_000_000_000, Redundancy: api.Redundancy{Redundant: true},
		Groups: []api.GroupStatus{{Name: "bay", State: api.GroupProtected, Able: 2}},
		IfLost: []plan.Loss{{Host: "host-a", Tolerated: true}, {Host: "host-b", Tolerated: true}},
		Paths:  []api.HostPaths{{Host: "host-b", Paths: []api.PathStatus{{Up: true}, {Up: true}}}},
	}}
	for i, name := range []string{"host-a", "host-b", "witness"} {
		role := []string{"server", "server", "witness"}[i]
		v.Hosts = append(v.Hosts, api.HostStatus{Name: name, Number: i + 1, Role: replicated.Role(role),
			Service: "in-service"})
		v.Health = append(v.Health, api.HostHealth{Host: name, Report: hardware.Report{State: hardware.OK}})
	}
	v.Guests = []api.Guest{sampleGuest(2), sampleGuest(13)}
	v.Streams = []api.GuestStreams{{Guest: "main2", Streams: []api.StreamStatus{
		{Kind: "goose", Ref: "P1LD0/LLN0$GO$trip", Number: 4, State: "on-time"},
		{Kind: "sv", Ref: "MU\"<ü>", Number: 5, State: "on-time"},
		{Kind: "heartbeat", State: "on-time"},
	}}}
	return v
}

// finishDrain takes host-b out of service.
func finishDrain(v *api.View, canSwitchOff bool) {
	v.Hosts[1].Service = "maintenance"
	v.Maintenance = []api.MaintenanceStatus{{Host: "host-b", CanSwitchOff: canSwitchOff}}
}

func sampleGuest(number int) api.Guest {
	return api.Guest{
		Name: fmt.Sprint("main", number), Number: number, WantRunning: true, Owner: "host-b", Group: "bay",
		Condition: api.ConditionAble,
	}
}

func build(t testing.TB, v api.View, previous *model.Model) *model.Model {
	t.Helper()
	m, err := sampleDevice().Build(frontend.Snapshot{View: &v, Fresh: true}, time.Time{}, previous)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// point returns the status of an object such as "CALH1.GrAlm".
func point(m *model.Model, name string) []data.Value {
	return m.Lookup(model.Ref{Domain: domain, Item: strings.Replace(name, ".", "$ST$", 1)}).Value().Elements
}

// show returns the value of a status object, followed by its quality unless that is good.
func show(status []data.Value) string {
	v := status[0]
	text := map[data.Kind]string{data.Boolean: fmt.Sprint(v.Bool), data.Integer: fmt.Sprint(v.Int)}[v.Kind] + v.Text
	return text + map[model.Quality]string{
		model.Invalid: " invalid", model.Invalid | model.OldData: " old",
		model.Questionable | model.OldData: " doubtful",
	}[model.QualityOf(status[1])]
}

func lanLost() api.Alarm { return api.NewAlarm(api.AlarmLANLost, api.Subject{Component: "lan-b"}, "") }

func alarmPoint(id api.AlarmID) string {
	return fmt.Sprint("AlarmGGIO1.Alm", 1+slices.Index(AlarmPoints, string(id)))
}

func TestPointsFollowTheView(t *testing.T) {
	bus := api.Subject{Host: "host-a", Component: "br-bus"}
	healthy := build(t, sampleView(), nil)
	for _, c := range []struct {
		point, before, after string
		change               func(*api.View)
	}{
		{"LLN0.Health", "1", "2", func(v *api.View) { v.Alarms = []api.Alarm{lanLost()} }},
		{"LLN0.Health", "1", "3", func(v *api.View) {
			v.Alarms = []api.Alarm{api.NewAlarm(api.AlarmID("from.a-newer-release"), bus, "")}
		}},
		{"LPHD1.PhyHealth", "1", "3", func(v *api.View) { v.Health[0].State = hardware.Failing }},
		{"LPHD1.PhyHealth", "1", "2 invalid", func(v *api.View) { v.Health[0].State = hardware.Unknown }},
		{"LTMS1.TmChSt1", "true", "false", func(v *api.View) { v.ClockSynchronised = false }},
		{"LCCH2.ChLiv", "true", "false", func(v *api.View) { v.Paths[0].Paths[1].Up = false }},
		{"LCCH2.ChLiv", "true", "false invalid", func(v *api.View) { v.Paths[0].Paths = v.Paths[0].Paths[:1] }},
		{"LCCH3.ChLiv", "true", "false", func(v *api.View) {
			v.Suppressed = []api.Alarm{api.NewAlarm(api.AlarmBridgeDisconnected, bus, "")}
		}},
		{"SiteGGIO1.Ind1", "true", "false", func(v *api.View) { v.Redundancy.Redundant = false }},
		{"SiteGGIO1.Ind3", "true", "false", func(v *api.View) { v.Groups[0].State = api.GroupDegraded }},
		{"SiteGGIO1.Ind4", "true", "false", func(v *api.View) { v.Groups[0].State = api.GroupUnprotected }},
		{"SiteGGIO1.Ind4", "true", "false invalid", func(v *api.View) { v.Groups[0].State = api.GroupUnknown }},
		{"SiteGGIO1.Ind5", "true", "false", func(v *api.View) { v.Guests[0].Move = "m" }},
		{"HostGGIO2.Ind1", "true", "false doubtful", func(v *api.View) { v.Leader = "" }},
		{"HostGGIO2.Ind2", "true", "false", func(v *api.View) { v.IfLost[1].Tolerated = false }},
		{"HostGGIO2.Ind2", "true", "false invalid", func(v *api.View) { v.IfLost[1].Gap = plan.GapUnknown }},
		{"HostGGIO2.Ind3", "false", "false", func(v *api.View) { v.Hosts[1].Service = "draining" }},
		{"HostGGIO2.Ind3", "false", "false", func(v *api.View) { finishDrain(v, false) }},
		{"HostGGIO2.Ind3", "false", "true", func(v *api.View) { finishDrain(v, true) }},
		{"HostGGIO2.SPCSO1", "false", "true", func(v *api.View) { v.Hosts[1].Service = "draining" }},
		{"GuestGGIO13.Ind1", "true", "false", func(v *api.View) { v.Guests[1].Condition = api.ConditionSilent }},
		{"GuestGGIO13.Ind1", "true", "false invalid", func(v *api.View) { v.Guests[1].Condition = "unknown" }},
		{"GuestGGIO13.Ind4", "false", "true", func(v *api.View) { v.Guests[1].MovePhase = "in-doubt" }},
		{"GuestGGIO13.IntIn1", "2", "1", func(v *api.View) { v.Guests[1].Owner = "host-a" }},
		{"LGOS4.St", "true", "false", func(v *api.View) { v.Streams[0].Streams[0].State = "lost" }},
		{"LGOS4.SimSt", "false", "true", func(v *api.View) { v.Streams[0].Streams[0].State = "simulated" }},
		{"LSVS5.St", "true", "false invalid", func(v *api.View) { v.Streams[0].Streams[1].State = "unknown" }},
		{"CALH1.AlmTxt1", "", "lan.lost;lan-b;high", func(v *api.View) { v.Alarms = []api.Alarm{lanLost()} }},
		{alarmPoint(api.AlarmLANLost), "false", "true", func(v *api.View) { v.Alarms = []api.Alarm{lanLost()} }},
		{alarmPoint(api.AlarmLANLost), "false", "true doubtful", func(v *api.View) {
			v.Alarms = []api.Alarm{{ID: api.AlarmLANLost, Unknown: true}}
		}},
	} {
		v := sampleView()
		c.change(&v)
		m := build(t, v, healthy)
		before, after := show(point(healthy, c.point)), show(point(m, c.point))
		if before != c.before || after != c.after {
			t.Errorf("%s changes from %q to %q; want from %q to %q", c.point, before, after, c.before, c.after)
		}
		if !m.SameStructure(healthy) {
			t.Errorf("the change of %s changes the structure", c.point)
		}
	}
}

func TestNothingIsGoodWithoutAFreshView(t *testing.T) {
	v := sampleView()
	for _, s := range []frontend.Snapshot{{View: &v}, {}} {
		m, err := sampleDevice().Build(s, time.Now(), build(t, v, nil))
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range m.IED.Devices[0].Nodes {
			for _, o := range n.Objects {
				name := n.Name() + "." + o.Name
				if o.Attributes[0].FC != model.ST || slices.Contains([]string{"Mod", "Beh", "Proxy", "TmSrc"}, o.Name) {
					continue
				}
				if got := show(point(m, name)); !strings.HasSuffix(got, " old") && name+got != "LLN0.Health3" {
					t.Errorf("%s = %q; want old data", name, got)
				}
			}
		}
		if got := show(point(m, "HostGGIO1.Ind2")); got != "false old" {
			t.Errorf("can be lost = %q; want false", got)
		}
	}
}

func TestTimestampsAreTheTimesOfChange(t *testing.T) {
	v := sampleView()
	start, m := v.AtMs, build(t, v, nil)
	v.AtMs, v.Guests[0].Move, v.Alarms = start+5000, "m", []api.Alarm{lanLost()}
	v.Alarms[0].SinceMs = start + 2000
	m = build(t, v, m)
	v.AtMs += 1000
	m = build(t, v, m)
	for name, want := range map[string]int64{
		"GuestGGIO2.Ind1": 0, "GuestGGIO2.Ind3": 5000, "CALH1.AlmTxt1": 2000, alarmPoint(api.AlarmLANLost): 2000,
	} {
		if got := point(m, name)[2].Time.Time().UnixMilli() - start; got != want {
			t.Errorf("%s.t is %d ms after the start; want %d", name, got, want)
		}
	}
}

func TestAnAlarmKeepsItsSlot(t *testing.T) {
	alarm := func(i int, p api.Priority) api.Alarm {
		return api.Alarm{ID: "guest.down", Subject: api.Subject{Guest: fmt.Sprint("g", i)}, Priority: p}
	}
	v := sampleView()
	for i := range alarmSlots {
		v.Alarms = append(v.Alarms, alarm(i, api.PriorityLow))
	}
	full := build(t, v, nil)
	v.Alarms = slices.Concat([]api.Alarm{alarm(500, api.PriorityUrgent), alarm(1, api.PriorityHigh)},
		v.Alarms[:1], v.Alarms[2:])
	m := build(t, v, full)
	want := readList(full)
	want[1], want[alarmSlots-1] = "guest.down;g1;high", "guest.down;g500;urgent"
	if got := readList(m); !slices.Equal(got, want) {
		t.Errorf("the list is %q; want %q", got, want)
	}
	if show(point(full, "CALH1.AlmLstOv")) != "false" || show(point(m, "CALH1.AlmLstOv")) != "true" {
		t.Error("AlmLstOv does not show the overflow")
	}
}

// The file only grows. This test fails if a merge or an editor has sorted it or has deleted a line.
func TestAlarmPointsKeepTheirNumbers(t *testing.T) {
	first := model.Member{Node: strings.Join(AlarmPoints[:100], " ")}
	if got := revision(model.DataSet{Members: []model.Member{first}}); got != 1713697301 {
		t.Errorf("the first 100 alarm points have the hash %d; restore alarmpoints.txt", got)
	}
}

func TestAddingAGuestChangesOnlyItsDataSet(t *testing.T) {
	v := sampleView()
	before := build(t, v, nil)
	v.Guests = append(v.Guests, sampleGuest(14))
	after := build(t, v, before)
	for i, r := range after.Reports() {
		if changed := r != before.Reports()[i]; changed != (r.DataSet.Item == "LLN0$Guests2") {
			t.Errorf("%s has changed: %v", r.Ref, changed)
		}
	}
	if a, b := after.IED.Devices[0].GOOSE[0], before.IED.Devices[0].GOOSE[0]; a != b {
		t.Errorf("the GOOSE control block has changed from %+v to %+v", b, a)
	}
}

func largestView() api.View {
	v := sampleView()
	for n := range 15 {
		v.Hosts = append(v.Hosts, api.HostStatus{Name: fmt.Sprint("h", n), Number: n + 1, Role: "server"})
	}
	for n := range 64 {
		v.Guests = append(v.Guests, sampleGuest(99999-n))
		for i := range 4 {
			v.Streams[0].Streams = append(v.Streams[0].Streams,
				api.StreamStatus{Kind: "goose", Ref: strings.Repeat("x", 129), Number: 99999 - 4*n - i})
		}
	}
	return v
}

func TestTheLargestSiteFits(t *testing.T) { build(t, largestView(), nil) }

func BenchmarkBuild(b *testing.B) {
	for name, v := range map[string]api.View{"small": sampleView(), "largest": largestView()} {
		b.Run(name, func(b *testing.B) {
			for m := build(b, v, nil); b.Loop(); {
				m = build(b, v, m)
			}
		})
	}
}
