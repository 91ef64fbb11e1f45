//go:build knownbugs

// Known bug: some sites are reported as fully redundant although they would not survive the loss of a server.

package drill

import (
	"testing"
	"time"

	"bumpless/appliance/api"
)

func TestNotRedundantIfGuestCannotFailOver(t *testing.T) {
	for name, spoil := range map[string]func(*api.Status){
		"the other server is failing":         func(s *api.Status) { s.Hosts[1].Health = "failing" },
		"the other server has no memory free": func(s *api.Status) { s.Hosts[1].FreeMemoryMiB = 0 },
		"the replica of the disk is out of date": func(s *api.Status) {
			s.Guests[0].Replica = &api.Replica{Host: "b", SinceMs: 1}
		},
		"the guest does not start": func(s *api.Status) { s.Guests[0].StartError = "no such disk" },
	} {
		fresh := 0.1
		server := func(name string) api.HostStatus {
			return api.HostStatus{
				Name:          name,
				Role:          "server",
				Service:       "in-service",
				Votes:         true,
				LastContactS:  &fresh,
				Health:        "ok",
				MemoryMiB:     4096,
				FreeMemoryMiB: 2048,
			}
		}
		s := api.Status{
			Host:   "a",
			Leader: "a",
			Hosts: []api.HostStatus{
				server("a"),
				server("b"),
				{Name: "w", Role: "witness", Service: "in-service", Votes: true},
			},
			Guests: []api.Guest{
				{Name: "gateway", WantRunning: true, Owner: "a", MayRun: []string{"a"}, MemoryMiB: 1024},
			},
		}
		if spoil(&s); api.AssessRedundancy(s, 3*time.Second).Redundant {
			t.Errorf("%s: AssessRedundancy() = redundant; want a reason", name)
		}
	}
}
