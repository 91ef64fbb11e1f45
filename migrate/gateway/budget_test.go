package gateway

import (
	"context"
	"strings"
	"testing"

	"bumpless/migrate/gatewayapi"
)

// The time is the destination's, whatever the source thinks; a source alone has its own.
func TestWhatItTakesUntilAGuestIsHeardIsKeptOfTheBudget(t *testing.T) {
	for _, c := range []struct {
		name               string
		source, said, want int
	}{
		{"neither knows", 0, 0, 0},
		{"the site's", 700, 0, 700},
		{"the destination's", 700, 650, 650},
		{"beyond any budget of a site file", 10, gatewayapi.MaxResumeLatencyMs + 1, gatewayapi.MaxResumeLatencyMs},
	} {
		b := newBench(t)
		b.source.BudgetMs, b.source.ResumeLatencyMs, b.destination.ResumeLatencyMs = gatewayapi.MaxResumeLatencyMs+1000, c.source, c.said
		told := -1
		b.onEvent = func(side string, e gatewayapi.Event) {
			if side == "source" && e.Phase == gatewayapi.Stopped {
				told = e.ResumeLatencyMs
			}
		}
		b.begin()
		if r := b.result(0); r.Outcome != gatewayapi.Moved || r.ResumeLatencyMs != c.want || told != c.want {
			t.Errorf("%s: %s %q with %d ms kept, the daemon is told of %d; want %d", c.name, r.Outcome, r.Reason, r.ResumeLatencyMs, told, c.want)
		}
		b.result(1)
	}
}

func TestALinkThatStallsIsRolledBackBeforeTheGuestWouldBeHeardTooLate(t *testing.T) {
	b := newBench(t)
	b.source.BudgetMs, b.destination.ResumeLatencyMs = 1050, 800
	b.ask = func(context.Context) error { b.valve.Shut(); return nil }
	b.begin()
	r := b.result(0)
	if r.Outcome != gatewayapi.RolledBack || r.StopMs < 200 || r.StopMs >= 1000 || !strings.Contains(r.Reason, "the budget of 1050 ms less the margin of 50 ms and 800 ms resume latency is over") {
		t.Errorf("%s after %.1f ms: %q; want rolled back after 200 ms", r.Outcome, r.StopMs, r.Reason)
	}
	b.guest("src")
	b.valve.Open()
	b.result(1)
}

func TestAGuestThatCouldNotBeHeardInTimeIsNotMoved(t *testing.T) {
	b := newBench(t)
	b.source.BudgetMs, b.destination.ResumeLatencyMs = 300, 250
	b.onEvent = func(side string, e gatewayapi.Event) {
		if side == "source" && e.Phase == gatewayapi.Streaming {
			t.Error("its memory is sent")
		}
	}
	b.begin()
	const want = "the guest needs 250 ms after its resume at host dst until its first frame: with a margin of 50 ms that leaves nothing of the budget of 300 ms; needs a budget of more than 300 ms"
	if r := b.result(0); r.Outcome != gatewayapi.Refused || r.Reason != want {
		t.Errorf("%s %q; want refused: %s", r.Outcome, r.Reason, want)
	}
	b.guest("src")
	b.result(1)
}
