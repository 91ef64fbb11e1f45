package supervise

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"bumpless/migrate/migratorapi"
)

func TestStopTimerKillsStalledMigrator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const budgetMs, marginMs = 240, 120 // kill 132 ms after STOP, 180 ms in ROLLBACK, 240 ms after COMMIT
		for _, c := range []struct {
			name   string
			events []migratorapi.Event // one after the other
			least  time.Duration
			killed bool
		}{
			{"it never stopped the guest",
				[]migratorapi.Event{{Phase: migratorapi.Streaming}, {Phase: migratorapi.AskingStop}}, 0, false},
			{"silent after STOP", []migratorapi.Event{{Phase: migratorapi.Stopped}}, 132 * time.Millisecond, true},
			{"silent in its roll-back", []migratorapi.Event{{Phase: migratorapi.Stopped}, {Phase: migratorapi.Rollback}},
				180 * time.Millisecond, true},
			{"silent after STOP, with a resume latency of 40 ms",
				[]migratorapi.Event{{Phase: migratorapi.Stopped, ResumeLatencyMs: 40}}, 92 * time.Millisecond, true},
			{"silent in its roll-back, with a resume latency of 40 ms", []migratorapi.Event{{Phase: migratorapi.Stopped,
				ResumeLatencyMs: 40}, {Phase: migratorapi.Rollback}}, 140 * time.Millisecond, true},
			{"silent after COMMIT", []migratorapi.Event{{Phase: migratorapi.Stopped}, {Phase: migratorapi.AtReady},
				{Phase: migratorapi.Committed}}, 240 * time.Millisecond, true},
			{"silent after COMMIT, with a resume latency of 40 ms",
				[]migratorapi.Event{{Phase: migratorapi.Stopped, ResumeLatencyMs: 40}, {Phase: migratorapi.AtReady},
					{Phase: migratorapi.Committed}}, 200 * time.Millisecond, true},
			{"the guest runs", []migratorapi.Event{{Phase: migratorapi.Stopped}, {Phase: migratorapi.Committed},
				{Phase: migratorapi.Running}}, 0, false},
			{"rolled back", []migratorapi.Event{{Phase: migratorapi.Stopped}, {Phase: migratorapi.Rollback},
				{Result: &migratorapi.Result{Outcome: migratorapi.RolledBack}}}, 0, false},
			{"refused", []migratorapi.Event{{Result: &migratorapi.Result{Outcome: migratorapi.Refused}}}, 0, false},
		} {
			var after atomic.Int64
			began := time.Now()
			g := NewStopTimer(budgetMs, marginMs, func() { after.Store(int64(time.Since(began))) }, func() {})
			for _, e := range c.events {
				g.Observe(e)
			}
			time.Sleep(400 * time.Millisecond)
			took := time.Duration(after.Load())
			if killed := took > 0; killed != c.killed || took < c.least {
				t.Errorf("%s: killed = %v after %v; want %v, not before %v", c.name, killed, took, c.killed, c.least)
			}
		}
	})
}

func TestStopTimerLetsXLResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		killed := make(chan time.Time, 1)
		g := NewStopTimer(100, 50, func() { killed <- time.Now() }, func() {})
		g.LetRollBack(100 * time.Millisecond)
		began := time.Now()
		g.Observe(migratorapi.Event{Phase: migratorapi.Stopped})
		g.Observe(migratorapi.Event{Phase: migratorapi.Rollback})
		if took := (<-killed).Sub(began); took < 200*time.Millisecond {
			t.Errorf("killed %v after STOP; want not before 200 ms", took)
		}
	})
}

// A migrator can hang after the guest is running again, even after its last event. The daemon must kill it,
// because the move ends only when the process exits.
func TestStopTimerKillsLingeringMigrator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		moved := migratorapi.Event{Result: &migratorapi.Result{Outcome: migratorapi.Moved}}
		for name, events := range map[string][]migratorapi.Event{
			"after RUNNING": {{Phase: migratorapi.Stopped}, {Phase: migratorapi.Committed},
				{Phase: migratorapi.Running}},
			"after its result": {{Phase: migratorapi.Stopped}, {Phase: migratorapi.Committed},
				{Phase: migratorapi.Running}, moved},
			"after it was refused": {{Phase: migratorapi.Streaming},
				{Result: &migratorapi.Result{Outcome: migratorapi.Refused}}},
			"after it rolled back": {{Phase: migratorapi.Stopped}, {Phase: migratorapi.Rollback},
				{Phase: migratorapi.Resumed}, {Result: &migratorapi.Result{Outcome: migratorapi.RolledBack}}},
		} {
			killed := make(chan time.Time, 10)
			g := NewStopTimer(240, 120, func() { killed <- time.Now() }, func() {})
			g.toEnd = 100 * time.Millisecond
			for _, e := range events {
				g.Observe(e)
			}
			last := time.Now()
			select {
			case at := <-killed:
				if took := at.Sub(last); took < g.toEnd-20*time.Millisecond {
					t.Errorf("%s: the migrator was killed %v later; want not before %v", name, took, g.toEnd)
				}
			case <-time.After(5 * time.Second):
				t.Errorf("%s: the migrator was not killed", name)
			}
			g.Ended()
		}
	})
}

func TestStopTimerSparesExitedMigrator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var kills atomic.Int64
		g := NewStopTimer(100, 20, func() { kills.Add(1) }, func() {})
		g.toEnd = 50 * time.Millisecond
		g.Observe(migratorapi.Event{Phase: migratorapi.Stopped})
		g.Observe(migratorapi.Event{Phase: migratorapi.Running})
		g.Ended()
		time.Sleep(200 * time.Millisecond)
		if n := kills.Load(); n != 0 {
			t.Errorf("the exited migrator was killed %d times; want never, because its PID may have been reused", n)
		}
	})
}

func TestStopTimerRepeatsCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			name  string
			then  []migratorapi.Event // after COMMIT
			again int64
		}{
			{"silent", nil, 1},
			{"the phase is reported twice", []migratorapi.Event{{Phase: migratorapi.Committed}}, 1},
			{"the guest runs", []migratorapi.Event{{Phase: migratorapi.Running}}, 0},
			{"the link broke later", []migratorapi.Event{{Phase: "none yet"}, {Phase: migratorapi.Unanswered}}, 1},
			{"in doubt, and the migrator has ended",
				[]migratorapi.Event{{Result: &migratorapi.Result{Outcome: migratorapi.InDoubt}}}, 0},
		} {
			var asked, early atomic.Int64
			began := time.Now()
			g := NewStopTimer(10_000, 100, func() {}, func() {
				asked.Add(1)
				if time.Since(began) < 100*time.Millisecond && c.name != "the link broke later" {
					early.Add(1)
				}
			})
			for _, e := range append([]migratorapi.Event{{Phase: migratorapi.Stopped}, {Phase: migratorapi.Committed}},
				c.then...) {
				g.Observe(e)
			}
			time.Sleep(250 * time.Millisecond)
			g.Ended()
			if asked.Load() != c.again || early.Load() != 0 {
				t.Errorf("%s: COMMIT was sent again %d times, %d of them within the margin; want %d, and 0", c.name,
					asked.Load(), early.Load(), c.again)
			}
		}
	})
}
