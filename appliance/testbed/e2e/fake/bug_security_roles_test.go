//go:build knownbugs

package fake

import (
	"strings"
	"testing"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
)

// An OPERATOR must not gain privileges by editing a guest that an ENGINEER has defined.
func TestE2EAnOperatorsEditGivesNoMoreThanTheRoleHas(t *testing.T) {
	c := newFakeCluster(t, func(o *ClusterOptions) {
		partners(o)
		o.EditSite = func(s string) string {
			return strings.ReplaceAll(s, "    role: server\n",
				"    role: server\n    networks: {process: "+BusBridge+"}\n")
		}
	})
	c.settled()
	c.awaitFrame(hostB, 2)
	c.plugInLaptop(LANA)
	c.issue("olga", api.Operator)
	olga := c.as("olga", hostA)
	for _, tt := range []struct{ what, old, new string }{
		{"root in the guest", "cmdline: ", "cmdline: rdinit=/bin/sh "},
		{"a port in another network", "budget_ms:",
			"ports: [{network: process, mac: \"52:54:00:00:09:01\"}]\nbudget_ms:"},
		{"a TPM's emulator that runs as root", "budget_ms:", "tpm: true\nbudget_ms:"},
		{"a budget of 10 minutes", "budget_ms: 1200", "budget_ms: 600000"},
		{"no partner, so that no ENGINEER has to force it", "redundancy_group: main\n", ""},
	} {
		d, err := api.GetDefinition.Call(within(t), olga, api.GuestNameRequest{Guest: "prot1"})
		must(t, err)
		if !strings.Contains(d.Text, tt.old) {
			t.Fatalf("the definition has no %q:\n%s", tt.old, d.Text)
		}
		_, err = api.EditGuest.Call(within(t), olga, api.GuestRequest{
			Guest:      "prot1",
			File:       "f",
			PrevIndex:  d.Index,
			Definition: strings.Replace(d.Text, tt.old, tt.new, 1),
		})
		if err == nil {
			t.Errorf("an OPERATOR gave the guest %s", tt.what)
		} else {
			t.Logf("%s: %v", tt.what, err)
		}
	}
	t.Logf("audit trail: %q", c.trail("olga"))
}
