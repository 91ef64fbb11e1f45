package qemu

import (
	"testing"
	"time"

	"bumpless/migrate/migratorapi"
)

// killBudgetMs is the downtime budget in these tests. It leaves enough time to kill a process in a chosen phase of the
// move. The test pauses a migrator in that phase; as the paused process notices nothing, the move ends only
// when the budget expires.
const killBudgetMs = 1500

// killCase is a test case that kills one process during one phase of a move.
type killCase struct {
	victim  string            // the process to kill
	pausing string            // the migrator that pauses in the phase
	phase   migratorapi.Phase // the phase in which to kill the process
	outcome migratorapi.Outcome
	to      bool // the guest must end up on the destination, which has already resumed it
}

// If any process of a move dies before the destination has resumed the guest (phase RUNNING), the guest must continue
// on the source and never run on the destination.
var killCases = []killCase{
	{"source migrator", "source", migratorapi.Streaming, "", false},
	{"source migrator", "source", migratorapi.Stopped, "", false},
	{"source migrator", "source", migratorapi.Draining, "", false},
	{"source migrator", "source", migratorapi.AtReady, "", false},
	{"source migrator", "source", migratorapi.Committed, "", false},
	{"source's daemon", "source", migratorapi.Draining, "", false},
	{"destination migrator", "destination", migratorapi.Streaming, migratorapi.Failed, false},
	{"destination migrator", "source", migratorapi.Stopped, migratorapi.RolledBack, false},
	{"destination migrator", "destination", migratorapi.Draining, migratorapi.RolledBack, false},
	{"destination migrator", "destination", migratorapi.AtReady, migratorapi.RolledBack, false},
	{"destination migrator", "destination", migratorapi.Committed, migratorapi.InDoubt, false},
	{"destination QEMU", "source", migratorapi.Streaming, migratorapi.Failed, false},
	{"destination QEMU", "destination", migratorapi.Draining, migratorapi.RolledBack, false},
	{"destination QEMU", "source", migratorapi.AtReady, migratorapi.RolledBack, false},
	{"destination QEMU", "destination", migratorapi.Committed, migratorapi.InDoubt, false},
	{"source migrator", "source", migratorapi.Running, migratorapi.Moved, true},
}

func TestE2EGuestRunsOnceAfterAnyKill(t *testing.T) {
	r := newRig(t, 500)
	r.boot()
	for _, f := range killCases {
		t.Run(f.victim+" in "+string(f.phase), func(t *testing.T) {
			r.t = t
			m := r.begin(func(s *migratorapi.SourceConfig, d *migratorapi.DestinationConfig) {
				s.BudgetMs = killBudgetMs
				if f.pausing == "source" {
					s.PauseAt = f.phase
				} else {
					d.PauseAt = f.phase
				}
			})
			if !m.killInPhase(f) {
				source, destination := m.settle() // leave the guest running for the next case
				t.Fatalf("the %s migrator ended before %s: source %+v, destination %+v",
					f.pausing, f.phase, source, destination)
			}
			injected := time.Now()
			source, _ := m.settle()
			outcome := migratorapi.Outcome("")
			if source != nil {
				outcome = source.Outcome
			}
			// If a migrator is killed after the guest has resumed on the destination, it may or may not have
			// reported its result.
			if outcome != f.outcome && !f.to {
				t.Errorf("the source reports %+v; want outcome %q", source, f.outcome)
			}
			where := m.from
			if f.to {
				where = m.to
			}
			m.runsOnlyOn(where)
			// Killing a process causes only a short blackout of the guest, because the other host's migrator
			// or the daemon notices the death.
			seen := m.observer.Between(m.settings.GocbRef, injected, time.Now())
			if gap, _ := seen.LargestGap(); gap > resumeWait {
				t.Errorf("the guest was out for %v; want at most %v", gap, resumeWait)
			}
		})
	}
}

// killInPhase waits until the move reaches the test case's phase, and kills the process that the case names. It returns
// false if the move ended before that phase.
func (m *move) killInPhase(f killCase) bool {
	m.t.Helper()
	side := map[string]*side{"source": m.source, "destination": m.destination}[f.pausing]
	e := side.until(string(f.phase), func(e migratorapi.Event) bool {
		return e.Phase == f.phase || e.Result != nil
	})
	if e == nil || e.Result != nil {
		return false
	}
	time.Sleep(30 * time.Millisecond) // get well into the phase, for example past the reply to `stop`
	switch f.victim {
	case "source migrator":
		m.source.kill()
	case "destination migrator":
		m.destination.kill()
	case "source's daemon": // the daemon's death closes its ends of the pipes
		m.source.stdout.Close()
		m.source.stdin.Close()
	case "destination QEMU":
		m.kill(m.to, m.incoming)
		if f.phase == migratorapi.Committed || f.pausing == "destination" {
			m.destination.stdin.Close() // ends the pause
		}
	}
	return true
}
