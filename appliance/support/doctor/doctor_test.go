package doctor

import (
	"context"
	"testing"
	"time"

	"bumpless/appliance/config"
)

func TestHungCheckIsNotOK(t *testing.T) {
	hangs := func(context.Context) []Finding { select {} }
	expect(t, check{"storage", 10 * time.Millisecond, hangs}.runWithLimit(context.Background()),
		"not-checked no answer within 10ms")
	ended, end := context.WithCancel(context.Background())
	end()
	from := time.Now()
	if check := (check{"storage", time.Minute, hangs}); len(check.runWithLimit(ended)) != 0 ||
		time.Since(from) > 10*time.Second {
		t.Errorf("a check that was interrupted took %v", time.Since(from))
	}
}

func TestWitnessHasNoCriticalFinding(t *testing.T) {
	for role, want := range map[string]Severity{config.Server: Critical, config.Witness: Warning} {
		if got := forRole(role, []Finding{{Severity: Critical}})[0].Severity; got != want {
			t.Errorf("%s: %s, want %s", role, got, want)
		}
	}
}
