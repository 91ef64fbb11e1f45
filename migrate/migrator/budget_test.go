package migrator

import (
	"context"
	"strings"
	"testing"

	"bumpless/migrate/migratorapi"
)

// The time that the guest needs after its resume to send its first frame is reserved from the downtime budget. The
// destination's value for that time takes precedence, and the source's applies only if the destination reports none.
func TestResumeLatencyIsReserved(t *testing.T) {
	for _, c := range []struct {
		name                      string
		source, destination, want int
	}{
		{"neither has a value", 0, 0, 0},
		{"only the source has a value", 700, 0, 700},
		{"the destination's value wins", 700, 650, 650},
		{"above the maximum", 10, migratorapi.MaxResumeLatencyMs + 1, migratorapi.MaxResumeLatencyMs},
	} {
		b := newBench(t)
		b.source.BudgetMs, b.source.ResumeLatencyMs, b.destination.ResumeLatencyMs = migratorapi.MaxResumeLatencyMs+1000,
			c.source, c.destination
		reported := -1
		b.onEvent = func(side string, e migratorapi.Event) {
			if side == "source" && e.Phase == migratorapi.Stopped {
				reported = e.ResumeLatencyMs
			}
		}
		b.begin()
		if r := b.result(0); r.Outcome != migratorapi.Moved || r.ResumeLatencyMs != c.want || reported != c.want {
			t.Errorf("%s: %s %q with %d ms reserved and %d ms reported to the daemon; want %d", c.name, r.Outcome,
				r.Reason, r.ResumeLatencyMs, reported, c.want)
		}
		b.result(1)
	}
}

func TestRollbackAllowsForResumeLatency(t *testing.T) {
	b := newBench(t)
	b.source.BudgetMs, b.destination.ResumeLatencyMs = 1050, 800
	b.ask = func(context.Context) error { b.valve.Shut(); return nil }
	b.begin()
	r := b.result(0)
	if r.Outcome != migratorapi.RolledBack || r.StopMs < 200 || r.StopMs >= 1000 || !strings.Contains(r.Reason,
		"the budget of 1050 ms less the margin of 50 ms and 800 ms resume latency is over") {
		t.Errorf("%s after %.1f ms: %q; want rolled back after 200 ms", r.Outcome, r.StopMs, r.Reason)
	}
	b.guest("src")
	b.valve.Open()
	b.result(1)
}

func TestLongResumeLatencyIsRefused(t *testing.T) {
	b := newBench(t)
	b.source.BudgetMs, b.destination.ResumeLatencyMs = 300, 250
	b.onEvent = func(side string, e migratorapi.Event) {
		if side == "source" && e.Phase == migratorapi.Streaming {
			t.Error("the source started sending memory; want a refusal before that")
		}
	}
	b.begin()
	want := "the guest needs 250 ms after its resume at host dst until its first frame; " +
		"with a margin of 50 ms that leaves nothing of the budget of 300 ms; needs a budget of more than 300 ms; " +
		migratorapi.ResetHint("g")
	if r := b.result(0); r.Outcome != migratorapi.Refused || r.Reason != want {
		t.Errorf("%s %q; want refused: %s", r.Outcome, r.Reason, want)
	}
	b.guest("src")
	b.result(1)
}
