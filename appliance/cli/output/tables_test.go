package output

import (
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
)

// shown is what `status` prints of s.
func shown(s api.Status) string {
	var b strings.Builder
	PrintStatus(&b, s)
	return b.String()
}

func TestStatusShowsEachAlarm(t *testing.T) {
	since := time.Date(2026, 3, 1, 14, 5, 0, 0, time.Local).UnixMilli()
	got := shown(api.Status{Site: "north", Host: "host-a", Alarms: []api.Alarm{
		{ID: "bridge.silences", Subject: api.Subject{Host: "host-a", Component: "br0"}, Priority: "urgent", SinceMs: since, Text: "it is down"},
		{ID: "guest.paused", Subject: api.Subject{Guest: "main1"}, Priority: "high", SinceMs: since, Text: "by anna"},
	}})
	want := `
ALARM urgent bridge.silences host-a/br0, since 2026-03-01 14:05:00: it is down
ALARM high guest.paused main1, since 2026-03-01 14:05:00: by anna
`
	if !strings.Contains(got, want) {
		t.Errorf("status = %s\nwant %q in it", got, want)
	}
}

func TestAGuestOfASilentHostIsNotShownAsRunning(t *testing.T) {
	s := api.Status{Site: "north", Host: "host-b", Leader: "host-b", Index: 41, FailoverDelayS: 10.01,
		Hosts:  []api.HostStatus{{Name: "host-a", Role: "server", LastContactS: new(42.0)}, {Name: "host-b", Role: "server", LastContactS: new(0.9)}},
		Guests: []api.Guest{{Name: "main1", Owner: "host-a", WantRunning: true}, {Name: "main2", Owner: "host-b", WantRunning: true}}}
	got := shown(s)
	if !strings.Contains(got, "host-a (silent)") || strings.Contains(got, "host-b (silent)") || !strings.Contains(got, "\nmain1 may be down: `bumpless explain main1`") {
		t.Errorf("status = %s\nwant main1 alone on a silent host", got)
	}
}

func TestAHostOfWhichNothingIsKnownIsNotShownAsHealthy(t *testing.T) {
	servers := func(leader string, silent ...*float64) api.Status {
		s := api.Status{Site: "north", Host: "host-b", Leader: leader, Index: 41, LeaseLeftS: 2.5}
		for i, name := range []string{"host-a", "host-b"} {
			s.Hosts = append(s.Hosts, api.HostStatus{Name: name, Role: "server", Service: "in-service", LastContactS: silent[i]})
		}
		s.Hosts = append(s.Hosts, api.HostStatus{Name: "witness", Role: "witness", Service: "in-service"})
		return s
	}
	for _, c := range []struct {
		what   string
		status api.Status
		want   []string
		not    string
	}{
		{"the leader said so", servers("witness", new(42.0), new(0.1)), []string{"42.0 s", "0.1 s"}, "  unknown\n"},
		{"the leader does not answer", servers("witness", nil, nil),
			[]string{"host-a   server   in-service  no     -       -           -         unknown", "SILENT is known to the leader only: witness does not answer host-b, ask on witness itself"}, "0.0 s"},
		{"no leader is known", servers("", nil, nil), []string{"unknown", "ask each host which one leads"}, "0.0 s"},
		{"a daemon of an earlier release", servers("witness", new(-1.0), new(-1.0)), []string{"unknown", "ask on witness itself"}, "-1"},
	} {
		got := shown(c.status)
		for _, want := range c.want {
			if !strings.Contains(got, want) {
				t.Errorf("%s: status = %s\nwant %q in it", c.what, got, want)
			}
		}
		if strings.Contains(got, c.not) {
			t.Errorf("%s: status = %s\nwant no %q in it", c.what, got, c.not)
		}
	}
}
