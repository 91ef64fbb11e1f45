package replication

import (
	"testing"

	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

func TestPlacePrefersCurrentReplicaHost(t *testing.T) {
	server := func(service plan.Service) replicated.Host {
		return replicated.Host{Role: replicated.Server, Service: service}
	}
	s := replicated.State{
		Hosts: map[string]replicated.Host{
			"a": server(plan.InService),
			"b": server(plan.InService),
			"c": server(plan.InService),
			"d": server(plan.Draining),
			"w": {Role: replicated.Witness, Service: plan.InService},
		},
		Guests: map[string]replicated.Guest{
			"partner": {
				GuestSpec: replicated.GuestSpec{Name: "partner", Group: "bay"},
				MayRun:    map[string]uint64{"b": 1},
			},
		},
	}
	for _, c := range []struct {
		name                          string
		group, was, preferred, failed string
		want                          string
	}{
		{"the first suitable server", "", "", "", "", "b"},
		{"the current replica's server", "", "c", "b", "", "c"},
		{"the preferred host", "", "", "c", "", "c"},
		{"never on the guest's own host", "", "a", "a", "", "b"},
		{"not where its partner is", "bay", "b", "", "", "c"},
		{"not on a host that is drained", "", "d", "", "", "b"},
		{"elsewhere after a failure", "", "b", "", "b", "c"},
		{"there again if there is no other", "bay", "c", "", "c", "c"},
	} {
		g := replicated.Guest{
			GuestSpec: replicated.GuestSpec{Name: "g", Group: c.group, Preferred: c.preferred},
			Replica:   replicated.Replica{Host: c.was},
		}
		if got := place(s, "a", g, c.failed); got != c.want {
			t.Errorf("%s: place() = %q; want %q", c.name, got, c.want)
		}
	}
	delete(s.Hosts, "c")
	for keepApart, want := range map[bool]string{false: "b", true: ""} {
		s.Config.KeepApart = keepApart
		g := replicated.Guest{GuestSpec: replicated.GuestSpec{Name: "g", Group: "bay"}}
		if got := place(s, "a", g, ""); got != want {
			t.Errorf("on two servers with KeepApart %v: place() = %q; want %q", keepApart, got, want)
		}
	}
}

func TestOnlyARunningGuestIsSettled(t *testing.T) {
	for status, want := range map[agent.Status]bool{agent.Running: true, agent.Paused: false} {
		g := replicated.Guest{
			WantRunning: true,
			Owner:       "a",
			Instance:    1,
			MayRun:      map[string]uint64{"a": 1},
		}
		s := replicated.State{Guests: map[string]replicated.Guest{"g": g}}
		if got := settled(s, "a", agent.Observed{Guest: "g", Epoch: 1, Status: status}); got != want {
			t.Errorf("settled() = %v for a %s guest", got, status)
		}
	}
}
