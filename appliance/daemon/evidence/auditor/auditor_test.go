package auditor

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/evidence/trail"
	"bumpless/ha/replicated"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newAuditor(name string, site config.Site) *Auditor {
	log := slog.New(slog.DiscardHandler)
	return New(Deps{
		Log: log, Self: name, Config: config.NewLive(site), Alarms: alarm.NewRegistry(name, log),
		ConsoleDir: filepath.Join(site.StateDir, "console"),
		State:      func() replicated.State { return replicated.State{} },
		Others:     func() []string { return nil },
		Machine:    func() string { return "first" },
	})
}

// runOnce runs a task as if the daemon stopped at once.
func runOnce(run func(context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	run(ctx)
}

func damaged(t *testing.T, a *Auditor) bool {
	runOnce(a.Run)
	_, err := a.verify(t.Context())
	must(t, err)
	return slices.ContainsFunc(a.Alarms.List(), func(a api.Alarm) bool { return a.ID == api.AlarmAuditDamaged })
}

func TestAHostNoticesThatItsTrailWasDeleted(t *testing.T) {
	site := config.Site{StateDir: t.TempDir()}
	for range 2 {
		if damaged(t, newAuditor("a", site)) {
			t.Fatal("a restart raises the alarm")
		}
	}
	must(t, os.RemoveAll(filepath.Join(site.StateDir, "audit")))
	if !damaged(t, newAuditor("a", site)) {
		t.Error("a deleted trail raises no alarm")
	}
}

func TestAnotherHostNoticesARewrittenTrailButNotAReplacedMachine(t *testing.T) {
	a := newAuditor("a", config.Site{StateDir: t.TempDir()})
	a.Others = func() []string { return []string{"b"} }
	for i, machine := range []string{"first", "second", "second"} {
		b, mux := newAuditor("b", config.Site{StateDir: t.TempDir()}), api.NewMux(a.Log)
		b.Machine = func() string { return machine }
		b.Register(mux)
		b.enter(trail.Entry{Action: fmt.Sprint(i)})
		runOnce(b.Run)
		a.Peer = func(string) api.Conn { return mux.As(api.Caller{Name: "a", Role: api.WitnessRole}) }
		if got := a.checkHeads(t.Context()); got != (i == 2) || a.checkHeads(t.Context()) {
			t.Errorf("trail %d, on the %s machine: checkHeads() = %v, or it reports the loss twice", i, machine, got)
		}
	}
	if !damaged(t, a) {
		t.Error("a rewritten trail raises no alarm")
	}
}

func TestTheEntriesOfTheConsoleAreCopiedOnce(t *testing.T) {
	site := config.Site{StateDir: t.TempDir()}
	console := trail.Open(filepath.Join(site.StateDir, "console"), "", trail.Capacity)
	for want := 1; want <= 2; want++ {
		console.Add(trail.Entry{Action: "console/reboot", User: "ines"}, trail.Source{Name: "ines"})
		runOnce(console.Run)
		a := newAuditor("a", site)
		runOnce(a.Run)
		p, err := a.Trail.Search(t.Context(), trail.Filter{User: "ines"}, 0, 0)
		if err != nil || len(p.Entries) != want {
			t.Errorf("Search() = %+v, %v; want %d entries", p, err, want)
		}
	}
}

func TestATrailThatCannotBeWrittenIsAnAlarm(t *testing.T) {
	site := config.Site{StateDir: t.TempDir()}
	must(t, os.WriteFile(filepath.Join(site.StateDir, "audit"), nil, 0o600))
	a := newAuditor("a", site)
	if alarms, err := a.Read(t.Context()); err != nil || len(alarms) != 1 || !alarms[0].Is(api.AlarmAuditUnwritable) {
		t.Errorf("Read() = %v, %v; want %s", alarms, err, api.AlarmAuditUnwritable)
	}
}

func TestAReplacementMachineDatesTheEventsOfItsPredecessor(t *testing.T) {
	a := newAuditor("a", config.Site{StateDir: t.TempDir()})
	var state replicated.State
	state.Site.ID, state.Index = "log", 2
	for i, at := range []time.Time{time.Date(2000, 1, 2, 3, 4, 5, 0, time.UTC), time.Now()} {
		state.Events = append(state.Events, replicated.Event{
			Index: uint64(i + 1), Kind: replicated.EventHostHealth,
			By: replicated.Requester{Name: "a", Role: replicated.RoleHost, AtMs: at.UnixMilli()},
		})
	}
	a.State = func() replicated.State { return state }
	a.follow(state)
	runOnce(a.Run)
	p, err := a.Trail.Search(t.Context(), trail.Filter{Action: "event/"}, 0, 0)
	must(t, err)
	var got []string
	for _, e := range p.Entries {
		got = append(got, e.Details["occurred"])
	}
	if want := []string{"", "2000-01-02T03:04:05Z"}; !slices.Equal(got, want) { // newest first
		t.Errorf("the events occurred at %q; want %q", got, want)
	}
}
