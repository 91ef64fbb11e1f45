package control

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"bumpless/appliance/config"
	"bumpless/appliance/daemon/guests/instances"
	"bumpless/appliance/vm"
	"bumpless/appliance/vm/qemu"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

func TestHungStorageIsMissingOnlyForItsGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		checks, guests := missingChecks{}, []config.Guest{{Name: "hung"}, {Name: "sound"}}
		storage := make(chan string)
		find := func(g config.Guest) string {
			if g.Name == "hung" {
				return <-storage
			}
			return ""
		}
		for range 10 {
			if got := checks.run(t.Context(), guests, find); got["hung"] == "" || got["sound"] != "" {
				t.Errorf("run() = %q; want a lack only for the hung guest", got)
			}
		}
		storage <- "" // a second hung call would fail the test as a leak
		if got := checks.run(t.Context(), guests, find); got["hung"] != "" {
			t.Errorf("run() after the storage has responded = %q", got)
		}
	})
}

func TestLackAlarms(t *testing.T) {
	for _, c := range []struct {
		spec          replicated.GuestSpec
		lacking, want string
	}{
		{lacking: "a", want: "a"},
		{lacking: "b"},
		{lacking: "b c", want: "b c"},
		{replicated.GuestSpec{LocalDisk: true}, "b", "b"},
		{replicated.GuestSpec{LocalDisk: true}, "c", ""},
		{replicated.GuestSpec{Failover: plan.Pinned}, "a b c", "a"},
	} {
		s := replicated.NewState()
		g := replicated.Guest{GuestSpec: c.spec, WantRunning: true, Owner: "a", Lacks: map[string]plan.Lack{}}
		g.Replica.Host = "b"
		for _, host := range []string{"a", "b", "c"} {
			s.Hosts[host] = replicated.Host{Role: replicated.Server, Service: plan.InService}
			if strings.Contains(c.lacking, host) {
				g.Lacks[host] = plan.Lack{Missing: "no kernel"}
			}
		}
		s.Guests[g.Name] = g
		var got []string
		for _, a := range lackAlarms(s) {
			got = append(got, a.Subject.Host)
		}
		if slices.Sort(got); strings.Join(got, " ") != c.want {
			t.Errorf("lackAlarms(%+v) names the hosts %q", c, got)
		}
	}
}

// withoutProgram is a hypervisor that needs no QEMU.
type withoutProgram struct{ qemu.Runner }

func (h *withoutProgram) Missing(s vm.Spec) ([]string, bool) { return h.Store.Missing(s) }

func TestAStartDoesNotLackVhost(t *testing.T) {
	defer func(device string) { vm.VhostNet = device }(vm.VhostNet)
	vm.VhostNet = t.TempDir() + "/none"
	b := Backend{Deps: Deps{Self: "a", Instances: &instances.Host{Deps: instances.Deps{Hypervisor: &withoutProgram{}}}}}
	s := replicated.NewState()
	s.Hosts["a"] = replicated.Host{Role: replicated.Server, Service: plan.InService}
	g := config.Guest{Ports: []config.Port{{Vhost: true}}}
	if got := b.missing(s, config.Site{}, g); got != "" || !g.Ports[0].Vhost {
		t.Errorf("missing() = %q with the ports %+v; want no lack, and an unchanged definition", got, g.Ports)
	}
}

// The report would stand for as long as the server is off.
func TestStoppingDaemonFindsNoLack(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	find := func(config.Guest) string { stop(); <-t.Context().Done(); return "" }
	if got := (missingChecks{}).run(ctx, []config.Guest{{Name: "sound"}}, find); len(got) > 0 {
		t.Errorf("run() = %q; want no result", got)
	}
}
