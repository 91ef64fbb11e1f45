package commands

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence/trail"
)

func TestAuditMergesThePagesOfAllHosts(t *testing.T) {
	mux := api.NewMux(slog.New(slog.DiscardHandler))
	list := func(_ context.Context, r api.AuditRequest) ([]api.HostTrail, error) {
		page := func(host string, number, before uint64, timeMs int64, action string) api.HostTrail {
			e := trail.Entry{Host: host, Number: number, TimeMs: timeMs, Action: action, Result: trail.Done}
			return api.HostTrail{Host: host, Page: trail.Page{Entries: []trail.Entry{e}, Before: before}}
		}
		if r.Host == "a" && r.Before == 2 {
			return []api.HostTrail{page("a", 1, 0, 1000, "first")}, nil
		}
		return []api.HostTrail{
			page("a", 2, 2, 3000, "third\nforged"), page("b", 1, 0, 2000, "second"), {Host: "c", Error: "timeout"},
		}, nil
	}
	api.Handle(mux, api.ListAudit, api.IgnoreCaller(list))
	conn := mux.As(api.Caller{Name: "sam", Role: api.SecurityAuditor})
	var out strings.Builder
	status := Run(t.Context(), conn, &out, []string{"history", "audit", "--since", "30d"})
	want := `1970-01-01T00:00:01Z  a #1  (unknown)  first: done
1970-01-01T00:00:02Z  b #1  (unknown)  second: done
1970-01-01T00:00:03Z  a #2  (unknown)  "third\nforged": done
`
	got := out.String()
	if status != Failed || !strings.HasPrefix(got, want) || !strings.Contains(got, "c: NOT VERIFIED") {
		t.Errorf("audit = status %d:\n%s\nwant status 1, host c not verified, and:\n%s", status, got, want)
	}
	for _, flag := range []string{"--since=d", "--until=-1h", "--limit=-1", "--result=x", "--category=x"} {
		if status := Run(t.Context(), conn, &out, []string{"history", "audit", flag}); status != Misused {
			t.Errorf("audit %s = status %d; want a usage error", flag, status)
		}
	}
}
