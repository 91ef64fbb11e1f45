package control

import (
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/ha/replicated"
)

func TestDryRunOfADefinitionClaimsNoChange(t *testing.T) {
	g, state := config.Guest{Name: "vm"}, replicated.NewState()
	state.Guests["vm"] = replicated.Guest{MayRun: map[string]uint64{"a": 1}}
	for _, s := range []replicated.State{replicated.NewState(), state} {
		for _, edited := range []string{"", "vm"} {
			for _, starts := range []bool{false, true} {
				got := definitionMessage(s, config.Site{}, api.GuestRequest{Guest: edited, DryRun: true}, g, starts)
				if !strings.HasPrefix(got, "would ") || strings.Contains(got, "bumpless") {
					t.Errorf("definitionMessage() = %q; want what would happen, without a next step", got)
				}
			}
		}
	}
}
