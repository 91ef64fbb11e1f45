package plan

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// Host c would be the best destination, but it runs a different QEMU version.
func TestRefusedRouteIsLastChoice(t *testing.T) {
	refuses := func(from, to string) func(*Facts) {
		return func(f *Facts) {
			f.guest("scada").Lacks = map[string]Lack{to: {From: from, Refusal: "QEMU 10.1 is there"}}
		}
	}
	busy := func(f *Facts) {
		load("a", 0.95, map[string]float64{"scada": 0.3})(f)
		load("b", 0.2, nil)(f)
	}
	for name, c := range map[string]struct {
		facts Facts
		want  string
	}{
		"evacuated to the other server": {three(sick("a", "nvme", Failing), refuses("a", "c")),
			"scada to b"},
		"tried anyway as a last resort": {two(sick("a", "nvme", Failing), refuses("a", "b")), "scada to b"},
		"not relieved":                  {two(busy, refuses("a", "b")), ""},
		"does not return": {two(came("scada", "b", CauseDrain, time.Hour), refuses("a", "b")),
			""},
		"only the opposite route is refused": {two(came("scada", "b", CauseDrain, time.Hour),
			refuses("b", "a")), "scada to b"},
	} {
		var got []string
		for _, p := range Next(c.facts) {
			got = append(got, fmt.Sprintf("%s to %s", p.Guest, p.To))
		}
		if strings.Join(got, "; ") != c.want {
			t.Errorf("%s: Next() = %q; want %q", name, got, c.want)
		}
	}
}

func lacking(hosts ...string) func(*Facts) {
	return func(f *Facts) {
		f.guest("scada").Lacks = map[string]Lack{}
		for _, host := range hosts {
			f.guest("scada").Lacks[host] = Lack{Missing: "no kernel"}
		}
	}
}

func TestALackingHostIsOnlyTheLastResortOfAStart(t *testing.T) {
	down := func(f *Facts) {
		g := f.guest("scada")
		g.Owner, g.On, f.host("a").Contact = "", nil, false
	}
	for name, c := range map[string]struct {
		facts Facts
		want  string
	}{
		"move":                  {three(lacking("c")), "b"},
		"no move":               {two(lacking("b")), ""},
		"another definition":    {two(lacking("b"), func(f *Facts) { f.guest("scada").Redefined = true }), "b"},
		"start":                 {three(down, lacking("c")), "b"},
		"rather a failing host": {three(down, lacking("c"), sick("b", "nvme", Failing)), "b"},
		"last resort":           {two(down, lacking("b")), "b"},
		"after a failed start": {three(down, lacking("c"), func(f *Facts) { f.guest("scada").Unfit = []string{"b"} }),
			"c"},
	} {
		if got := Choose(c.facts, *c.facts.guest("scada")).To; got != c.want {
			t.Errorf("%s: Choose() = %q; want %q", name, got, c.want)
		}
	}
}

func TestPredictionsCountNoLackingHost(t *testing.T) {
	voting := func(f *Facts) {
		for i := range f.Hosts {
			f.Leader, f.Hosts[i].Votes, f.Hosts[i].Contact = "w", true, true
		}
	}
	f := two(voting, lacking("b"))
	if got := IfLost(f, "a").Of("scada"); got.Verdict != StaysDown || got.Gap != GapLacking {
		t.Errorf("IfLost() = %v; want that it stays down", got)
	}
	if got := IfLost(three(voting, lacking("c")), "a").Of("scada"); got.Host != "b" {
		t.Errorf("IfLost() with a third server = %v; want a restart on b", got)
	}
	if d := IfDrained(f, "a", func(_, _ string) string { return "" }); !strings.Contains(fmt.Sprint(d.Stay), "no kernel") {
		t.Errorf("IfDrained().Stay = %v; want scada, for lack of a kernel", d.Stay)
	}
}

func TestAGuestsOnlyReserveStaysAwake(t *testing.T) {
	for _, hosts := range [][]string{nil, {"b"}} {
		f := three(lacking(hosts...))
		f.Guests = []Guest{*f.guest("scada")}
		s := newSite(&f)
		if got := s.fitWithoutOne([]*place{s.places["a"], s.places["b"]}); got != (hosts == nil) {
			t.Errorf("fitWithoutOne(a, b) = %v while %q lack something", got, hosts)
		}
	}
}
