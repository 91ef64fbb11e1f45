package plan

import (
	"encoding/json"
	"strings"
	"testing"
	"time"
)

func TestAdviceLines(t *testing.T) {
	tests := []struct {
		name  string
		facts Facts
		want  string
	}{
		{"everything is healthy", two(), `
host a: ok; 2 guests using 50 % of the guest memory
host b: ok; 1 guest using 25 % of the guest memory
no guest needs to move now`},
		{"a host is out of contact", two(func(f *Facts) { f.host("b").Contact = false }), `
host a: ok; 2 guests using 50 % of the guest memory
host b: health unknown; 1 guest using 25 % of the guest memory
no guest needs to move now`},
		{"a host fails", two(sick("a", "nvme", Failing), keepApart, func(f *Facts) {
			f.guest("scada").Cost = MoveCost{PauseMs: 142, MiB: 49, Moves: 3}
		}), `
host a: failing: nvme is failing; 2 guests using 50 % of the guest memory
host b: ok; 1 guest using 25 % of the guest memory
the leader moves guest scada from host a to host b: evacuate: host a is failing: nvme is failing ` +
			`(w: a witness runs no guests); ` +
			`a move causes a blackout of about 142 ms and sends 49 MiB (median of the last 3)
guest main1 stays on host a: cannot move main1: its partner main2 runs on the only other server, ` +
			`and automation.share_host is never`},
		{"the room is hot", three(sick("a", "temperature", Failing), sick("b", "temperature", Failing),
			sick("c", "temperature", Degraded), func(f *Facts) { f.Guests = f.Guests[2:] }), `
host a: failing: temperature is failing; 1 guest using 25 % of the guest memory
host b: failing: temperature is failing; 0 guests using 0 % of the guest memory
host c: degraded: temperature is degraded; 0 guests using 0 % of the guest memory
no guest needs to move now
guest scada stays on host a: every server reports heat, so the fault affects the entire site and no move helps`},
		{"a host is overloaded",
			three(load("a", 0.95, map[string]float64{"scada": 0.3, "main1": 0.3}), load("c", 0.2, nil), keepApart), `
host a: ok; 2 guests using 50 % of the guest memory, load 95 %, overloaded
host b: ok; 1 guest using 25 % of the guest memory
host c: ok; 0 guests using 0 % of the guest memory, load 20 %
` + "`bumpless balance` moves guest main1 from host a to host c: " +
				"relieve: host a has been at 95 % load for minutes, and host c is at 20 % " +
				"(b: its partner main2 runs there; w: a witness runs no guests); " +
				"a move causes a blackout of at most 300 ms; none was measured yet"},
		{"no guest can leave a draining host", two(service("a", "draining"), keepApart, func(f *Facts) {
			f.guest("scada").Unmovable = "a budget of 9000 ms is too long"
		}), `
host a: draining, ok; 2 guests using 50 % of the guest memory
host b: ok; 1 guest using 25 % of the guest memory
no guest needs to move now
guest main1 stays on host a: cannot move main1: its partner main2 runs on the only other server, ` +
			`and automation.share_host is never
guest scada stays on host a: a budget of 9000 ms is too long`},
	}
	for _, tt := range tests {
		a := AdviceFor(tt.facts)
		if got := strings.Join(a.Lines(), "\n"); got != strings.TrimPrefix(tt.want, "\n") {
			t.Errorf("%s:\n%s\nwant:%s", tt.name, got, tt.want)
		}
		if b, err := json.Marshal(a); err != nil || strings.Contains(string(b), ":null") {
			t.Errorf("%s: as JSON it is %s, %v; want lists, never null", tt.name, b, err)
		}
	}
}

// A witness holds no lease, so the lack of one does not mean that it is unreachable.
func TestAWitnessIsRuledOutOnlyByItsRole(t *testing.T) {
	f := two(func(f *Facts) { f.host("w").Contact = false })
	if got := Choose(f, *f.guest("scada")).Against("w"); len(got) != 1 || got[0].Text != "a witness runs no guests" {
		t.Errorf("Against(w) = %v; want only that a witness runs no guests", got)
	}
}

func TestASmoothedLoadFollowsWithinMinutes(t *testing.T) {
	h, busy := HostLoad{}, HostLoad{All: Load{CPUs: 8}, Guests: map[string]Load{"g": {CPUs: 8}}}
	for range 30 { // 5 minutes
		h = h.Smooth(busy, 10*time.Second, DefaultLoadLasts)
	}
	if got := h.All.CPUs; got < 5 || got > 5.1 {
		t.Errorf("5 minutes after a rise to 8 CPUs the smoothed load is %.2f; want 63 %% of it", got)
	}
	if got := h.Guests["g"].CPUs; got < 5 || got > 5.1 {
		t.Errorf("load of a guest with 8 busy CPUs after 5 minutes = %.2f; want 63 %% of 8", got)
	}
}
