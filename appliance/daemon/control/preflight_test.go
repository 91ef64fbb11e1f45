package control

import (
	"errors"
	"strings"
	"testing"

	"bumpless/appliance/config"
	"bumpless/appliance/daemon/guests/instances"
	"bumpless/appliance/host/bridge"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// twoHosts returns the capabilities of two hosts. host-b has enough memory for only one of the two guests.
func twoHosts() map[string]instances.Capabilities {
	started := map[string]string{"prot1": "max", "prot2": "max"}
	cpus := vm.CPUs{
		Started: started,
		Flags:   map[string][]string{"max": {"avx", "sse2"}},
		Models:  map[string]int{"Penryn": 50, "Haswell": 90},
	}
	can := vm.Capabilities{
		CPUs:          cpus,
		QEMUVersion:   "10.0.2",
		Machines:      []string{"q35"},
		FreeMiB:       1000,
		GuestVersions: map[string]string{"prot1": "10.0.2", "prot2": "10.0.2"},
	}
	return map[string]instances.Capabilities{
		"host-a": {Capabilities: can},
		"host-b": {Capabilities: can, ResumeLatencyMs: map[string]int{"prot1": 90}},
	}
}

func newTestPreflight(hosts map[string]instances.Capabilities) *preflight {
	spec := func(name string) vm.Spec {
		return vm.Spec{Guest: config.Guest{Name: name, Machine: "q35", CPU: "max", MemoryMiB: 600}}
	}
	return &preflight{
		specs:    map[string]vm.Spec{"prot1": spec("prot1"), "prot2": spec("prot2")},
		servers:  []string{"host-a", "host-b"},
		marginMs: 30,
		fixedMs:  func(string, vm.Capabilities) int { return 25 },
		timing:   agent.DefaultTiming(),
		answers:  map[string]answer{},
		ask: func(host string) (instances.Capabilities, error) {
			a, ok := hosts[host]
			if !ok {
				return a, errors.New("no route")
			}
			return a, nil
		},
	}
}

func TestPreflightReportsDestinationRefusals(t *testing.T) {
	prot := func(name string, budgetMs int) replicated.Guest {
		return replicated.Guest{GuestSpec: replicated.GuestSpec{Name: name, BudgetMs: budgetMs}, Owner: "host-a"}
	}
	for name, c := range map[string]struct {
		budgetMs int
		change   func(map[string]instances.Capabilities)
		want     string
	}{
		"nothing":    {300, func(map[string]instances.Capabilities) {}, ""},
		"the budget": {120, func(map[string]instances.Capabilities) {}, "leaves nothing of the budget of 120 ms"},
		"the lease": {2500, func(map[string]instances.Capabilities) {},
			"timing.lease_ms to 3100, or budget_ms to at most 2400"},
		"memory": {300, func(h map[string]instances.Capabilities) {
			b := h["host-b"]
			b.PromisedMiB = 600
			h["host-b"] = b
		}, "host host-b: guest prot1 needs"},
		"the CPU": {300, func(h map[string]instances.Capabilities) {
			b := h["host-b"]
			b.CPUs = vm.CPUs{Flags: map[string][]string{"max": {"sse2"}}, Models: map[string]int{"Penryn": 50}}
			h["host-b"] = b
		}, "host host-b: guest prot1 was started with CPU flags that it would lose here (avx), and would crash: " +
			"set guests[].cpu to Penryn"},
		"the configured CPU": {300, func(h map[string]instances.Capabilities) {
			for _, host := range []string{"host-a", "host-b"} {
				a := h[host]
				a.CPUs.Started = map[string]string{"prot1": "host"}
				a.CPUs.Flags = map[string][]string{"host": {"avx", "sse2"}, "max": {"sse2"}}
				h[host] = a
			}
		}, "it runs with cpu host, but the configuration now specifies max"},
		"the station bus": {300, func(h map[string]instances.Capabilities) {
			b := h["host-b"]
			b.Bridge = bridge.State{Name: "br-bus"}.Problems()
			h["host-b"] = b
		}, "host host-b: bridge br-bus does not exist"},
		"another QEMU": {300, func(h map[string]instances.Capabilities) {
			b := h["host-b"]
			b.QEMUVersion = "10.1.0"
			h["host-b"] = b
		}, "between QEMU 10.0.2 and 10.1.0"},
		"no answer": {300, func(h map[string]instances.Capabilities) { delete(h, "host-b") },
			"cannot get the capabilities of destination host host-b: no route"},
		"no answer here": {300, func(h map[string]instances.Capabilities) { delete(h, "host-a") },
			"cannot get the capabilities of source host host-a: no route"},
	} {
		hosts := twoHosts()
		c.change(hosts)
		latency, err := newTestPreflight(hosts).move(prot("prot1", c.budgetMs), "host-b")
		if c.want == "" && (err != nil || latency != 90) {
			t.Errorf("%s: resume latency = %d ms, %v; want 90", name, latency, err)
		}
		if c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: %v; want %q", name, err, c.want)
		}
	}
}

func TestPreflightReservesMemoryAcrossMoves(t *testing.T) {
	a := newTestPreflight(twoHosts())
	for _, c := range []struct{ guest, want string }{
		{"prot1", ""},
		{"prot2", "1000 MiB are free here, of which 664 MiB are reserved for other guests"},
	} {
		_, err := a.move(replicated.Guest{
			GuestSpec: replicated.GuestSpec{Name: c.guest, BudgetMs: 300},
			Owner:     "host-a",
		}, "host-b")
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v; want %q", c.guest, err, c.want)
		}
	}
}

func TestDryRunShowsResumeLatency(t *testing.T) {
	if got, want := budgetText(300, 90)+"; "+budgetText(300, 0), "300 ms, 90 of them reserved for its resume "+
		"latency; 300 ms"; got != want {
		t.Errorf("budgetText() = %q; want %q", got, want)
	}
}

// Moves to an unreachable host are not listed as refused, because that condition is temporary.
func TestRefusedListsOnlyLastingRefusals(t *testing.T) {
	hosts := twoHosts()
	a, b := hosts["host-a"], hosts["host-b"]
	b.QEMUVersion = "10.1.0"
	hosts["host-a"], hosts["host-b"], hosts["host-c"] = a, b, twoHosts()["host-a"]
	server := func(name string) replicated.Host {
		return replicated.Host{Name: name, Role: replicated.Server, Service: plan.InService}
	}
	state := replicated.State{
		Hosts: map[string]replicated.Host{
			"host-a": server("host-a"),
			"host-b": server("host-b"),
			"host-c": server("host-c"),
			"host-d": server("host-d"),
		},
		Guests: map[string]replicated.Guest{
			"prot1": {GuestSpec: replicated.GuestSpec{Name: "prot1", BudgetMs: 300}, Owner: "host-a"},
			"prot2": {GuestSpec: replicated.GuestSpec{Name: "prot2"}},
		}}
	for _, g := range state.Guests {
		for to := range state.Hosts {
			l, want := newTestPreflight(hosts).refusal(state, g, to), g.Name == "prot1" && to == "host-b"
			if (l.From == "host-a") != want || strings.Contains(l.Refusal, "10.0.2 and 10.1.0") != want {
				t.Errorf("refusal(%s, %s) = %v; want one = %v", g.Name, to, l, want)
			}
		}
	}
}

func TestXenMoveOverBudgetIsRefusedEarly(t *testing.T) {
	hosts := map[string]instances.Capabilities{}
	for name, ms := range map[string]int{"host-a": 400, "host-b": 600} {
		hosts[name] = instances.Capabilities{
			Capabilities: vm.Capabilities{XenVersion: "4.17.7", SwitchoverMs: ms, FreeMiB: 1000},
		}
	}
	a := newTestPreflight(hosts)
	a.fixedMs = func(name string, at vm.Capabilities) int { return at.DevicesMs(a.specs[name]) }
	g := replicated.Guest{
		GuestSpec: replicated.GuestSpec{Name: "prot1", BudgetMs: 500, Hypervisor: "xen"},
		Owner:     "host-a",
	}
	if _, err := a.check(g, "host-b"); err == nil || !strings.Contains(err.Error(), "the guest's stop takes 600 ms") ||
		!strings.Contains(err.Error(), "needs a budget of 630 ms") {
		t.Errorf("a budget of 500 ms: %v; want a refusal that names the budget", err)
	}
	if text := xenBudget(replicated.State{}, g, a); !strings.Contains(text,
		"a move to host-b needs 630 ms of its budget of 500 ms") {
		t.Errorf("xenBudget() = %q; want the budget that the refusal names", text)
	}
	g.BudgetMs = 700
	if _, err := a.check(g, "host-b"); err != nil {
		t.Errorf("a budget of 700 ms: %v", err)
	}
}
