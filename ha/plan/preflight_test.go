package plan

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// Host c would be the best destination, but it runs a different QEMU version.
func TestRefusedRouteIsLastChoice(t *testing.T) {
	refuses := func(routes ...Route) func(*Facts) {
		return func(f *Facts) {
			f.Preflight = map[Route]string{}
			for _, r := range routes {
				f.Preflight[r] = "QEMU 10.1 is there"
			}
		}
	}
	scada := func(from, to string) Route { return Route{"scada", from, to} }
	busy := func(f *Facts) {
		load("a", 0.95, map[string]float64{"scada": 0.3})(f)
		load("b", 0.2, nil)(f)
	}
	for name, c := range map[string]struct {
		facts Facts
		want  string
	}{
		"evacuated to the other server": {three(sick("a", "nvme", Failing), refuses(scada("a", "c"))),
			"scada to b"},
		"tried anyway as a last resort": {two(sick("a", "nvme", Failing), refuses(scada("a", "b"))), "scada to b"},
		"not relieved":                  {two(busy, refuses(scada("a", "b"))), ""},
		"does not return": {two(came("scada", "b", CauseDrain, time.Hour), refuses(scada("a", "b"))),
			""},
		"only the opposite route is refused": {two(came("scada", "b", CauseDrain, time.Hour),
			refuses(scada("b", "a"))), "scada to b"},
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
