package config

import (
	"testing"
)

func TestDefaultIsolation(t *testing.T) {
	server, witness := Host{Role: Server}, Host{Role: Witness}
	two, three := []Host{server, server, witness}, []Host{server, server, server}
	main1 := Guest{Name: "main1", RedundancyGroup: "main"}
	main2 := Guest{Name: "main2", RedundancyGroup: "main"}
	scada := Guest{Name: "scada"}
	for _, c := range []struct {
		what   string
		hosts  []Host
		guests []Guest
		guest  Guest
		want   string
	}{
		{"main 1 beside main 2 on two servers", two, []Guest{main1, main2, scada}, main1, IsolatedRun},
		{"main 1 beside main 2 on three servers", three, []Guest{main1, main2, scada}, main1, IsolatedStop},
		{"a guest without partners", two, []Guest{main1, main2, scada}, scada, IsolatedStop},
		{"a group of one", two, []Guest{main1, scada}, main1, IsolatedStop},
		{"the only server that runs Xen", []Host{server, {Role: Server, Hypervisor: XenHypervisor}, witness},
			[]Guest{scada}, Guest{Name: "prot1", Hypervisor: XenHypervisor}, IsolatedRun},
		{"a single server", []Host{server}, []Guest{scada}, scada, IsolatedRun},
	} {
		if got := (Site{Hosts: c.hosts, Guests: c.guests}).defaultIsolation(c.guest); got != c.want {
			t.Errorf("%s: when_isolated = %q; want %q", c.what, got, c.want)
		}
	}
	main1.WhenIsolated = IsolatedStop // its default when it was added before its partner
	if got := (Site{Hosts: two}).StopNeedlessly(main2, []Guest{main1, scada}); len(got) != 1 || got[0] != "main1" {
		t.Errorf("StopNeedlessly() of main 2 = %v; want main1", got)
	}
}

// The first guest gets its defaults while the later guests do not have theirs yet.
func TestExamplePartnersRunIsolated(t *testing.T) {
	s, err := Load("example.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for _, g := range s.Guests {
		if g.RedundancyGroup == "" || g.WhenIsolated != IsolatedRun {
			t.Errorf("guest %s of group %q: when_isolated = %q; want %s", g.Name, g.RedundancyGroup, g.WhenIsolated,
				IsolatedRun)
		}
	}
}
