package siteconfig

import (
	"strings"
	"testing"

	"bumpless/appliance/config"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// A guest whose only disk is local cannot fail over, and neither can partners on two servers. Killing them when their
// host loses the quorum gains nothing.
func TestGuestsThatCannotFailOverArePinned(t *testing.T) {
	site, err := config.Load("../../../config/example.yaml")
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]plan.Failover{"local": plan.Pinned, "shared": plan.Auto}
	for _, g := range site.Guests {
		want[g.Name] = plan.Pinned
	}
	for _, text := range []string{
		"name: local\nmac: 52:54:00:00:09:01\ndisks: [{path: /srv/local.img, kind: local, size_mib: 32}]",
		"name: shared\nmac: 52:54:00:00:09:02\ndisks: [{path: /srv/shared.img, kind: shared}]",
	} {
		g, err := site.ParseGuest("guest.yaml", []byte(text+"\nmemory_mib: 160\nbudget_ms: 300\n"), nil)
		if err != nil {
			t.Fatal(err)
		}
		site.Guests = append(site.Guests, g)
	}
	state, r := replicated.Apply(replicated.NewState(), replicated.Command{
		Version:   replicated.CommandVersion,
		By:        replicated.Requester{Name: "host-a", Role: replicated.RoleHost},
		SetConfig: Command(config.Site{}, site),
	})
	if !r.OK() {
		t.Fatal(r.Err())
	}
	for name, policy := range want {
		if g := state.Guests[name]; g.Policy != policy || strings.Contains(g.Definition, "failover") {
			t.Errorf("guest %s is %s and is defined as\n%s\nwant %s, and no failover field", name, g.Policy,
				g.Definition, policy)
		}
	}
}
