package control

import (
	"errors"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/daemon/cluster/loop"
	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

func TestLeaderChecksConfirmOffPermission(t *testing.T) {
	timing := agent.DefaultTiming()
	b := &Backend{
		Deps: Deps{
			Loop: loop.New(agent.New(agent.Config{Self: "host-a", Role: replicated.Server, Timing: timing},
				clock.Now())),
		},
	}
	for name, r := range map[string]api.ConfirmOffRequest{
		"permission-denied": {By: api.Caller{Name: "bob", Role: api.Operator}},
		"malformed": {
			By:          api.Caller{Name: "eva", Role: api.Engineer},
			HostRequest: api.HostRequest{Force: true},
		},
		"not-found": {By: api.Caller{Name: "eva", Role: api.Engineer}, HostRequest: api.HostRequest{Host: "host-z"}},
	} {
		var refused *api.Refusal
		if _, err := b.LeaderConfirmOff(t.Context(), r); !errors.As(err, &refused) || refused.Code != name {
			t.Errorf("LeaderConfirmOff(%+v) = %v; want it refused as %s", r, err, name)
		}
	}
}
