package main

import (
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/evidence"
	"bumpless/appliance/testbed/observer"
	"bumpless/appliance/testbed/protection"
	. "bumpless/appliance/testbed/refsite"
)

const interval = 40 * time.Millisecond

func at(ms int) time.Time { return time.UnixMilli(1_000_000 + int64(ms)) }

// publishes returns the reports of one boot on one host, from one time up to another in milliseconds.
func publishes(host string, boot uint32, from, to int) (seen observer.Sightings) {
	for ms := from; ms <= to; ms += int(interval.Milliseconds()) {
		report := protection.Report{BootID: boot, DiskPasses: 1, DiskWritten: uint64(ms)}
		seen = append(seen, observer.Sighting{At: at(ms), Source: host, Report: report})
	}
	return seen
}

func tripAt(ms int, sqNum uint32) observer.Sightings {
	return observer.Sightings{{At: at(ms), SqNum: sqNum, Report: protection.Report{Trip: true}}}
}

// goodCapture lasts 60 s. main1 moves at 20 s with a gap of 240 ms, and main2 trips for a fault in that gap.
func goodCapture() capture {
	return capture{
		began: at(0), ended: at(60_000),
		interval: interval, budget: 500 * time.Millisecond, faultLength: 500 * time.Millisecond,
		reports: map[string]observer.Sightings{
			Main1:   merge(publishes(HostA, 1, 0, 20_000), publishes(HostB, 1, 20_240, 60_000)),
			Main2:   publishes(HostB, 2, 0, 60_000),
			Gateway: publishes(HostA, 3, 0, 60_000),
		},
		trips:  map[string]observer.Sightings{Main2: tripAt(20_120, 0)},
		faults: []period{{at(20_100), at(20_600)}},
	}
}

// replace returns a change that replaces a guest's reports.
func replace(guest string, before, after observer.Sightings) func(*capture) {
	return func(c *capture) { c.reports[guest] = merge(before, after) }
}

func checkError(t *testing.T, name string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("%s: error = %v; want %q", name, err, want)
	}
}

func TestCheckFindsEachBrokenPromise(t *testing.T) {
	restart := replace(Gateway, publishes(HostA, 3, 0, 20_000), publishes(HostB, 4, 45_000, 60_000))
	gatewayMayRestart := allowance{restarts: []string{Gateway}}
	for _, test := range []struct {
		name    string
		change  func(*capture)
		allowed allowance
		want    string
	}{
		{"a move", func(*capture) {}, allowance{}, ""},
		{"an allowed restart", restart, gatewayMayRestart, ""},
		{"a restart", restart, allowance{}, "had been restarted"},
		{"a slow move", replace(Main1, publishes(HostA, 1, 0, 20_000), publishes(HostB, 1, 20_600, 60_000)),
			allowance{}, "its budget"},
		{"a guest that never returns", replace(Main1, publishes(HostA, 1, 0, 20_000), nil), allowance{}, "its budget"},
		{"two hosts", replace(Gateway, publishes(HostA, 3, 0, 30_000), publishes(HostB, 4, 29_000, 60_000)),
			gatewayMayRestart, "2 instances"},
		{"two boots on one host", replace(Gateway, publishes(HostA, 3, 0, 30_000), publishes(HostA, 4, 29_010, 60_000)),
			gatewayMayRestart, "an old instance"},
		{"a lost write", func(c *capture) {
			restart(c)
			c.reports[Gateway][firstFrom(c.reports[Gateway], at(45_000))].Report.DiskWritten = 19_999
		}, gatewayMayRestart, "lost 1 acknowledged writes"},
		{"a corrupt page", func(c *capture) { c.reports[Main2][900].Report.CorruptPages = 1 }, allowance{}, "corrupt"},
		{"no trip", func(c *capture) { c.trips = nil }, allowance{}, "no protection tripped"},
		{"a late trip", func(c *capture) { c.trips[Main2] = tripAt(20_700, 0) }, allowance{}, "no protection tripped"},
		{"an old trip", func(c *capture) { c.trips[Main2] = tripAt(20_120, 3) }, allowance{}, "no protection tripped"},
		{"a stale trip", func(c *capture) { c.trips[Main1] = tripAt(25_000, 0) }, allowance{}, "without a fault"},
		{"an unprotected bay", func(c *capture) {
			for boot, guest := range Protections {
				host := c.reports[guest][0].Source
				replace(guest, publishes(host, uint32(boot), 0, 30_000), publishes(host, 9, 31_000, 60_000))(c)
			}
		}, allowance{restarts: Protections}, "both protections were silent"},
	} {
		c := goodCapture()
		test.change(&c)
		checkError(t, test.name, c.check(period{c.began, c.ended}, test.allowed), test.want)
	}
}

// recordedCapture is goodCapture with a trip stream of main1 that has a frame for each report.
func recordedCapture() capture {
	c := goodCapture()
	c.trips[Main1], c.tripInterval = c.reports[Main1], interval
	return c
}

// goodRecord describes the move in recordedCapture.
func goodRecord() evidence.Record {
	return evidence.Record{
		Kind: evidence.Move, Outcome: evidence.OutcomeMoved, BeganMs: at(16_000).UnixMilli(), EndedMs: at(28_000).UnixMilli(),
		Before:  []evidence.Place{{Guest: Main1, Host: HostA}},
		After:   []evidence.Place{{Guest: Main1, Host: HostB}},
		Figures: []byte(`{"stop_ms": 80, "total_s": 3}`),
		Limits:  evidence.WithinBudget(Main1, 500),
		Measured: []evidence.Measurement{{
			Host: HostA, Guest: Main1, FromUs: at(15_980).UnixMicro(), ToUs: at(28_020).UnixMicro(), Frames: 296,
			GapMs: 240, GapFromUs: at(20_000).UnixMicro(), GapToUs: at(20_240).UnixMicro(),
			IntervalMs: 40, MinBlackoutMs: new(200.0), Instances: 1,
		}},
	}.Evaluate()
}

func TestCheckRecordFindsEachFalseFigure(t *testing.T) {
	for want, change := range map[string]func(*evidence.Record){
		"":                         func(*evidence.Record) {},
		"gap_ms is 100.0":          func(r *evidence.Record) { r.Measured[0].GapMs = 100 },
		"gap_ms is 400.0":          func(r *evidence.Record) { r.Measured[0].GapMs = 400 },
		"gap_from_us":              func(r *evidence.Record) { r.Measured[0].GapFromUs -= 2e6 },
		"interval_ms is 60.0":      func(r *evidence.Record) { r.Measured[0].IntervalMs = 60 },
		"blackout_ms is 150.0":     func(r *evidence.Record) { r.Measured[0].MinBlackoutMs = new(150.0) },
		"frames is 297.0":          func(r *evidence.Record) { r.Measured[0].Frames++ },
		"lost_goose is 2.0":        func(r *evidence.Record) { r.Measured[0].LostGOOSE = 2 },
		"the value is 20.0":        func(r *evidence.Record) { r.Limits[0].Measured = new(20.0) },
		"it was not measured":      func(r *evidence.Record) { r.Limits[0].Measured = nil },
		"the lower bound is 20.0":  func(r *evidence.Record) { r.Limits[0].Bounds[0] = 20 },
		"the upper bound is 100.0": func(r *evidence.Record) { r.Limits[0].Bounds[1] = 100 },
		"stop_ms is 800.0":         func(r *evidence.Record) { r.Stops = []evidence.Stop{{Guest: Main1, Ms: new(800.0)}} },
		"the limit is 100":         func(r *evidence.Record) { r.Limits[0].Max = 100 },
		"the value is 2.0":         func(r *evidence.Record) { r.Limits[1].Measured = new(2.0) },
		"after: main1 is on":       func(r *evidence.Record) { r.After[0].Host = HostA },
		"stop_ms is 900.0":         func(r *evidence.Record) { r.Figures = []byte(`{"stop_ms": 900, "total_s": 3}`) },
		"did not change its host":  func(r *evidence.Record) { r.BeganMs = at(27_000).UnixMilli() },
	} {
		r := goodRecord()
		change(&r)
		checkError(t, want, recordedCapture().checkRecord(r), want)
	}
}

func TestEachMoveNeedsARecord(t *testing.T) {
	checkError(t, "with the record", goodCapture().allRecorded([]evidence.Record{goodRecord()}), "")
	checkError(t, "without it", goodCapture().allRecorded(nil), "no record shows that main1 came to host-b")
}

func TestSelectSteps(t *testing.T) {
	names := func(list []step) (all []string) {
		for _, st := range list {
			all = append(all, st.name)
		}
		return all
	}
	selected, _, err := selectSteps("update,hung", false, false)
	if want := []string{"install", "hung", "update", "records"}; err != nil || !slices.Equal(names(selected), want) {
		t.Errorf("selectSteps(update,hung) = %v, %v; want %v", names(selected), err, want)
	}
	selected, omitted, err := selectSteps("", false, true)
	if err != nil || len(selected)+len(omitted) != len(steps)-1 || !slices.Contains(names(omitted), "daemon") ||
		slices.Contains(names(selected), "load") {
		t.Errorf("selectSteps() on the image = %v, %v, %v; want every step except load in one list",
			names(selected), names(omitted), err)
	}
	_, _, err = selectSteps("nothing", false, false)
	checkError(t, "an unknown step", err, `no step "nothing"`)
}

func TestTakeover(t *testing.T) {
	// The counts of publishes are the times. The last one before the cut is 20,000.
	boot := func(host string, writes uint64) observer.Sightings {
		seen := publishes(host, 2, 30_000, 31_000)
		seen[0].Report = protection.Report{BootID: 2}
		seen[1].Report = protection.Report{BootID: 2, DiskWritten: writes}
		return seen
	}
	writing := publishes(HostA, 1, 0, 20_000)
	for _, tt := range []struct {
		name          string
		before, after observer.Sightings
		want          string
	}{
		{"every write", writing, boot(HostB, 20_000), ""},
		{"a lost write that later ones hide", writing, boot(HostB, 19_999), "lost 1 acknowledged"},
		{"the same host", writing, boot(HostA, 20_000), "again"},
		{"no boot", writing, nil, "has not read"},
		{"no writes", writing[:1], boot(HostB, 20_000), "had not written"},
	} {
		c := capture{reports: map[string]observer.Sightings{Gateway: slices.Concat(tt.before, tt.after)}}
		_, _, err := c.takeover(Gateway, at(19_950))
		checkError(t, tt.name, err, tt.want)
	}
}
