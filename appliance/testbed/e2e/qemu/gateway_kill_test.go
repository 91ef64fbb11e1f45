package qemu

import (
	"testing"
	"time"

	"bumpless/migrate/gatewayapi"
)

// killBudgetMs is long enough to kill a process during a phase. A gateway that is paused in a phase notices nothing
// else, so the move ends only when the budget expires.
const killBudgetMs = 1500

// killCase is a test case that kills one process during one phase of a move.
type killCase struct {
	victim  string           // the process to kill
	pausing string           // the gateway that pauses in the phase
	phase   gatewayapi.Phase // the phase in which to kill the process
	outcome gatewayapi.Outcome
	to      bool // RUNNING was reached: the guest is at the destination
}

// If any process dies before RUNNING, the destination's instance never runs and the guest continues on the source.
var killCases = []killCase{
	{"source gateway", "source", gatewayapi.Streaming, "", false},
	{"source gateway", "source", gatewayapi.Stopped, "", false},
	{"source gateway", "source", gatewayapi.Draining, "", false},
	{"source gateway", "source", gatewayapi.AtReady, "", false},
	{"source gateway", "source", gatewayapi.Committed, "", false},
	{"source's daemon", "source", gatewayapi.Draining, "", false},
	{"destination gateway", "destination", gatewayapi.Streaming, gatewayapi.Failed, false},
	{"destination gateway", "source", gatewayapi.Stopped, gatewayapi.RolledBack, false},
	{"destination gateway", "destination", gatewayapi.Draining, gatewayapi.RolledBack, false},
	{"destination gateway", "destination", gatewayapi.AtReady, gatewayapi.RolledBack, false},
	{"destination gateway", "destination", gatewayapi.Committed, gatewayapi.InDoubt, false},
	{"destination QEMU", "source", gatewayapi.Streaming, gatewayapi.Failed, false},
	{"destination QEMU", "destination", gatewayapi.Draining, gatewayapi.RolledBack, false},
	{"destination QEMU", "source", gatewayapi.AtReady, gatewayapi.RolledBack, false},
	{"destination QEMU", "destination", gatewayapi.Committed, gatewayapi.InDoubt, false},
	{"source gateway", "source", gatewayapi.Running, gatewayapi.Moved, true},
}

func TestE2EGuestRunsOnceAfterAnyKill(t *testing.T) {
	r := newRig(t, 500)
	r.boot()
	for _, f := range killCases {
		t.Run(f.victim+" in "+string(f.phase), func(t *testing.T) {
			r.t = t
			m := r.begin(func(s *gatewayapi.SourceConfig, d *gatewayapi.DestinationConfig) {
				s.BudgetMs = killBudgetMs
				if f.pausing == "source" {
					s.PauseAt = f.phase
				} else {
					d.PauseAt = f.phase
				}
			})
			if !m.killInPhase(f) {
				source, destination := m.settle() // leave the guest running for the next case
				t.Fatalf("the %s gateway ended before %s: source %+v, destination %+v",
					f.pausing, f.phase, source, destination)
			}
			injected := time.Now()
			source, _ := m.settle()
			outcome := gatewayapi.Outcome("")
			if source != nil {
				outcome = source.Outcome
			}
			// After RUNNING the killed gateway may or may not have reported its result.
			if outcome != f.outcome && !f.to {
				t.Errorf("the source reports %+v; want outcome %q", source, f.outcome)
			}
			where := m.from
			if f.to {
				where = m.to
			}
			m.runsOnlyOn(where)
			// The blackout after a kill is short, because either the other gateway or the daemon notices it.
			seen := m.observer.Between(m.settings.GocbRef, injected, time.Now())
			if gap, _ := seen.LargestGap(); gap > resumeWait {
				t.Errorf("the guest was out for %v; want at most %v", gap, resumeWait)
			}
		})
	}
}

// killInPhase waits for the phase and kills the victim. It returns false if the move ended before that phase.
func (m *move) killInPhase(f killCase) bool {
	m.t.Helper()
	side := map[string]*side{"source": m.source, "destination": m.destination}[f.pausing]
	e := side.until(string(f.phase), func(e gatewayapi.Event) bool {
		return e.Phase == f.phase || e.Result != nil
	})
	if e == nil || e.Result != nil {
		return false
	}
	time.Sleep(30 * time.Millisecond) // get well into the phase, for example past the reply to `stop`
	switch f.victim {
	case "source gateway":
		m.source.kill()
	case "destination gateway":
		m.destination.kill()
	case "source's daemon": // the daemon's death closes its ends of the pipes
		m.source.stdout.Close()
		m.source.stdin.Close()
	case "destination QEMU":
		m.kill(m.to, m.incoming)
		if f.phase == gatewayapi.Committed || f.pausing == "destination" {
			m.destination.stdin.Close() // ends the pause
		}
	}
	return true
}
