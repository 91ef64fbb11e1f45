package plan

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
)

// spot describes a test host and the guests on it.
type spot struct {
	Host
	guests  int
	group   string // redundancy group of the first guest
	left    int    // number of recent moves of guest g away from the host
	freeMiB int
}

// ok returns an eligible, empty host with the given changes applied.
func ok(name string, change ...func(*spot)) spot {
	h := spot{Host: Host{Name: name, Server: true, Service: InService, Contact: true}}
	for _, c := range change {
		c(&h)
	}
	return h
}

func guests(n int) func(*spot)         { return func(h *spot) { h.guests = n } }
func left(n int) func(*spot)           { return func(h *spot) { h.left = n } }
func group(g string) func(*spot)       { return func(h *spot) { h.guests, h.group = h.guests+1, g } }
func health(s HealthState) func(*spot) { return func(h *spot) { h.Health.State = s } }

// memory sets the host's total and free memory in MiB. One extra guest occupies the used memory.
func memory(all, free int) func(*spot) { return func(h *spot) { h.MemoryMiB, h.freeMiB = all, free } }

var (
	away     = func(h *spot) { h.Contact = false }
	resting  = func(h *spot) { h.Service = Maintenance }
	noServer = func(h *spot) { h.Server = false }
)

// factsOf returns the Facts for the given hosts and guest g.
func factsOf(g Guest, hosts []spot) Facts {
	f := Facts{Guests: []Guest{g}, KeepApart: true}
	for _, h := range hosts {
		f.Hosts = append(f.Hosts, h.Host)
		if h.MemoryMiB > 0 {
			h.guests++ // the extra guest that occupies the used memory
		}
		for i := range h.guests {
			o := Guest{
				Name:        fmt.Sprintf("%s-%d", h.Name, i),
				WantRunning: true,
				Owner:       h.Name,
				On:          []string{h.Name},
				Settled:     true,
			}
			if i == 0 {
				o.Group = h.group
			}
			if i == h.guests-1 {
				o.MemoryMiB = h.MemoryMiB - h.freeMiB
			}
			f.Guests = append(f.Guests, o)
		}
		for i := range h.left {
			f.Past = append(f.Past, Move{
				ID:      fmt.Sprintf("g-%s-%d", h.Name, i),
				Guest:   "g",
				From:    h.Name,
				Outcome: Moved,
			})
		}
	}
	slices.SortFunc(f.Hosts, func(a, b Host) int { return strings.Compare(a.Name, b.Name) })
	return f
}

func TestChoose(t *testing.T) {
	g := Guest{Name: "g", MemoryMiB: 1024, Group: "p"}
	from := func(host string) Guest { g := g; g.Owner, g.On = host, []string{host}; return g }
	prefers := func(host string) Guest { g := g; g.Preferred = host; return g }
	alone := Guest{Name: "g", MemoryMiB: 1024}
	tests := []struct {
		name  string
		guest Guest
		hosts []spot
		to    string
		why   string
	}{
		{"of equal hosts the first by name", g, []spot{ok("b"), ok("a")}, "a", "cost 0.0"},
		{"the host with fewer guests", g, []spot{ok("a", guests(2)), ok("b", guests(1))}, "b", "5.0"},
		{"the host with more free memory", g, []spot{ok("a", memory(8192, 2048)), ok("b", memory(8192, 6144))}, "b",
			"host b"},
		{"the preferred host, though it is full of guests", prefers("b"), []spot{ok("a"), ok("b", guests(19))}, "b",
			"95.0"},
		{"not the preferred host when it costs more", prefers("b"), []spot{ok("a"), ok("b", guests(21))}, "a", "100.0"},
		{"the preferred host, though it was left three times", prefers("b"), []spot{ok("a"), ok("b", left(3))}, "b",
			"90.0"},
		{"not the host that it has just left", g, []spot{ok("a", left(1)), ok("b", guests(5))}, "b", "25.0"},
		{"the host that it has just left, when the other is crowded", g, []spot{ok("a", left(1)), ok("b", guests(7))},
			"a", "30.0"},

		{"only where its local disk is", Guest{Name: "g", DiskHost: "b"}, []spot{ok("a"), ok("b", guests(30))}, "b",
			"host b"},
		{"nowhere, without the host of its local disk", Guest{Name: "g", DiskHost: "b"}, []spot{ok("a"), ok("b", away)},
			"",
			"a: the current data of the guest's local disk is only on host b; b: unreachable"},
		{"anywhere while it runs, with its local disk", Guest{Name: "g", DiskHost: "b", Owner: "b"},
			[]spot{ok("a"), ok("b")}, "a", "host a"},

		{"not where it is", from("a"), []spot{ok("a"), ok("b", guests(30))}, "b", "host b"},
		{"not a witness", g, []spot{ok("w", noServer), ok("x", guests(9))}, "x", "host x"},
		{"not a host in maintenance", g, []spot{ok("a", resting), ok("b", guests(9))}, "b", "host b"},
		{"not an unreachable host", g, []spot{ok("a", away), ok("b", guests(9))}, "b", "host b"},
		{"not beside its partner", g, []spot{ok("a", group("p")), ok("b", guests(9))}, "b", "host b"},
		{"beside another group", g, []spot{ok("a", group("q")), ok("b", guests(9))}, "a", "host a"},
		{"beside a guest without a group, having none itself", alone, []spot{ok("a", group("")), ok("b", guests(9))},
			"a", "host a"},
		{"not where its memory is missing", g, []spot{ok("a", memory(4096, 1023)), ok("b", guests(9))}, "b", "host b"},
		{"where its memory just fits", g, []spot{ok("a", memory(4096, 1024)), ok("b", guests(9))}, "a", "host a"},
		{"not a degraded host while it runs", from("x"),
			[]spot{ok("a", health(Degraded)), ok("b", guests(30), health(OK))}, "b", "host b"},
		{"a degraded host when it runs nowhere, and no other is left", g,
			[]spot{ok("a", health(Degraded)), ok("b", away), ok("c", health(Failing))}, "a", "1000.0"},
		{"a host of known health", g, []spot{ok("a"), ok("b", health(OK), guests(1))}, "b", "5.0"},

		{"where the memory is unknown", g, []spot{ok("a", memory(0, -5000))}, "a", "host a"},

		{"nowhere without hosts", g, nil, "", "cannot start g: no other server exists"},
		{"nowhere when all are ruled out", from("a"), []spot{ok("a"), ok("b", away), ok("c", resting),
			ok("d", group("p")), ok("e", memory(2048, 1)), ok("w", noServer)}, "",
			"cannot move g: b: unreachable; c: out of service; d: its partner d-0 runs there; " +
				"e: 1 MiB free, 1024 MiB needed"},
		{"nowhere beside its partner", from("a"), []spot{ok("a"), ok("b", group("p")), ok("w", noServer)}, "",
			"cannot move g: its partner b-0 runs on the only other server"},
	}
	for _, tt := range tests {
		e := Choose(factsOf(tt.guest, tt.hosts), tt.guest)
		if e.To != "" {
			e.Reason += fmt.Sprintf("; cost %.1f", e.Candidates[0].Cost)
		}
		if e.To != tt.to || !strings.Contains(e.Reason, tt.why) {
			t.Errorf("%s: Choose() = %q, %q; want %q with %q", tt.name, e.To, e.Reason, tt.to, tt.why)
		}
		if len(e.Candidates) != len(tt.hosts) || e.Guest != tt.guest.Name || e.From != tt.guest.Owner {
			t.Errorf("%s: the explanation %+v leaves something out", tt.name, e)
		}
	}
}

// The cost terms that `bumpless guest show` shows for a host must add up to the total that it shows.
func TestEveryCostIsTheSumOfItsTerms(t *testing.T) {
	g := Guest{Name: "g", MemoryMiB: 1024, Preferred: "b"}
	e := Choose(factsOf(g, []spot{ok("a", guests(3), memory(8192, 4096), left(2)), ok("b", away), ok("c", health(OK)),
		ok("d", health(Degraded))}), g)
	want := map[string]float64{
		"a": 4*costPerGuest + costMemoryFull*5120.0/8192 + costNotPreferred + 2*costRecentMove + costUnknown,
		"c": costNotPreferred,
		"d": costNotPreferred + costDegraded,
	}
	for _, c := range e.Candidates {
		sum := 0.0
		for _, term := range c.Terms {
			if term.Name == "" || term.Reason == "" {
				t.Errorf("host %s: a term without name or reason: %+v", c.Host, term)
			}
			sum += term.Value
		}
		if math.Abs(sum-c.Cost) > 1e-9 || math.Abs(c.Cost-want[c.Host]) > 1e-9 {
			t.Errorf("host %s: cost %v, its terms sum to %v; want %v", c.Host, c.Cost, sum, want[c.Host])
		}
	}
	if last := e.Candidates[3]; last.Host != "b" || last.RuledOut == "" {
		t.Errorf("the last candidate is %+v; want the one that is ruled out", last)
	}
}
