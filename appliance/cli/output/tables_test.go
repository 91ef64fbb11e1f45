package output

import (
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/ha/agent"
)

// shown returns the output of `status` for s.
func shown(s api.Status) string {
	var b strings.Builder
	PrintStatus(&b, s)
	return b.String()
}

func TestOneHostIsNotShownAsRedundant(t *testing.T) {
	s := api.Status{Host: "host-a", Leader: "host-a", Hosts: []api.HostStatus{
		{Name: "host-a", Role: "server", Service: "in-service", Votes: true, LastContactS: new(0.1)},
	}}
	s.Redundancy = api.AssessRedundancy(s, time.Second)
	if got, want := shown(s), "redundancy: REDUCED: the site has 1 host,"; !strings.Contains(got, want) {
		t.Errorf("status = %s; want %q", got, want)
	}
}

func TestStatusShowsEachAlarm(t *testing.T) {
	since := time.Date(2026, 3, 1, 14, 5, 0, 0, time.Local).UnixMilli()
	got := shown(api.Status{Site: "north", Host: "host-a", Alarms: []api.Alarm{
		{
			ID:       "bridge.disconnected",
			Subject:  api.Subject{Host: "host-a", Component: "br0"},
			Priority: "urgent",
			SinceMs:  since,
			Text:     "it is down",
		},
		{ID: "guest.silent", Subject: api.Subject{Guest: "main1"}, Priority: "high", SinceMs: since, Text: "by anna"},
	}})
	want := `
ALARM urgent bridge.disconnected host-a/br0, since 2026-03-01 14:05:00: it is down
ALARM high guest.silent main1, since 2026-03-01 14:05:00: by anna
`
	if !strings.Contains(got, want) {
		t.Errorf("status = %s\nwant %q in it", got, want)
	}
}

func TestGuestStateIsTheSameOnEveryHost(t *testing.T) {
	onA := []string{"host-a"}
	for want, g := range map[string]api.Guest{
		"running":  {WantRunning: true, Owner: "host-a", MayRun: onA},
		"moving":   {WantRunning: true, Owner: "host-a", MayRun: onA, Move: "main1-2"},
		"waiting":  {WantRunning: true},
		"stopping": {Owner: "host-a", MayRun: onA},
		"stopped":  {},
	} {
		// Only the answering host knows LocalState and StartError.
		for _, local := range []struct{ host, localState, startError string }{
			{"host-a", "running", ""},
			{"host-a", "", "no such disk"},
			{"host-b", "", ""},
		} {
			g.Name, g.LocalState, g.StartError = "main1", agent.Status(local.localState), local.startError
			var out strings.Builder
			PrintGuests(&out, api.Status{Host: local.host, Guests: []api.Guest{g}})
			lines := strings.Split(out.String(), "\n")
			if strings.Fields(lines[0])[1] != "STATE" || strings.Fields(lines[1])[1] != want {
				t.Errorf("guests with %+v =\n%swant STATE %s", local, &out, want)
			}
		}
	}
}

func TestGuestOnUnreachableHostIsMarked(t *testing.T) {
	s := api.Status{Site: "north", Host: "host-b", Leader: "host-b", Index: 41, FailoverDelayS: 10.01,
		Hosts: []api.HostStatus{
			{Name: "host-a", Role: "server", LastContactS: new(42.0)},
			{Name: "host-b", Role: "server", LastContactS: new(0.9)},
		},
		Guests: []api.Guest{
			{Name: "main1", Owner: "host-a", WantRunning: true},
			{Name: "main2", Owner: "host-b", WantRunning: true},
		}}
	got := shown(s)
	if !strings.Contains(got, "host-a (unreachable)") || strings.Contains(got, "host-b (unreachable)") ||
		!strings.Contains(got, "\nmain1 may be down: `bumpless guest show main1`") {
		t.Errorf("status = %s\nwant only main1 marked as on an unreachable host", got)
	}
}

func TestUnknownLastSeenIsShown(t *testing.T) {
	servers := func(leader string, silent ...*float64) api.Status {
		s := api.Status{Site: "north", Host: "host-b", Leader: leader, Index: 41, LeaseLeftS: 2.5, FailoverDelayS: 12.5}
		for i, name := range []string{"host-a", "host-b"} {
			s.Hosts = append(s.Hosts, api.HostStatus{
				Name:         name,
				Role:         "server",
				Service:      "in-service",
				LastContactS: silent[i],
			})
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
		{"the leader answers", servers("witness", new(42.0), new(0.1)), []string{"42.0 s", "0.1 s"}, "  unknown\n"},
		{"the leader does not answer", servers("witness", nil, nil),
			[]string{"host-a   server   in-service  no     -       -           -         unknown",
				"only the leader knows LAST SEEN: witness does not answer host-b, so run `status` on witness"},
			"0.0 s"},
		{"no leader is known", servers("", nil, nil),
			[]string{"unknown", "run `status` on the other hosts to find the leader"}, "0.0 s"},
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
