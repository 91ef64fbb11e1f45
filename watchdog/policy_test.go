package watchdog

import (
	"strings"
	"testing"
	"time"
)

func TestDecide(t *testing.T) {
	const s = time.Second
	p := Policy{PermitAge: s, BeatAge: map[string]time.Duration{"observer": 2 * s, "log": 3 * s}}
	alive := map[string]time.Duration{"observer": 9 * s, "log": 8 * s}
	for _, c := range []struct {
		what  string
		order Permit
		beats map[string]time.Duration
		why   string // empty if the watchdog is petted
	}{
		{"all is well", Permit{Pet: true, At: 10 * s}, alive, ""},
		{"within its limit", Permit{Pet: true, At: 10 * s, NotAfter: 10 * s}, alive, ""},
		{"withheld", Permit{Why: "no lease", At: 10 * s}, alive, "no lease"},
		{"limit passed", Permit{Pet: true, At: 10 * s, NotAfter: 10*s - 1}, alive, "has ended"},
		{"stale order", Permit{Pet: true, At: 9*s - 1}, alive, "loop hangs"},
		{"dead observer", Permit{Pet: true, At: 10 * s}, map[string]time.Duration{"observer": 8*s - 1, "log": 10 * s},
			"observer"},
		{"no heartbeat yet", Permit{Pet: true, At: 10 * s}, map[string]time.Duration{"observer": 10 * s}, "log"},
	} {
		d := p.Decide(10*s, c.order, c.beats)
		if d.Pet != (c.why == "") || !strings.Contains(d.Why, c.why) {
			t.Errorf("%s: Decide() = %+v; want why %q", c.what, d, c.why)
		}
	}
}
