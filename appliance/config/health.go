package config

import (
	"fmt"
	"slices"

	"bumpless/watchdog/health"
)

// Health says how a host's hardware is watched.
type Health struct {
	// PollS between two looks at all sensors, 1 to 3600. Default 10: a look costs a few
	// milliseconds. A BMC is asked once a minute.
	PollS int `yaml:"poll_s"`
	// HealthyAfterS: so long a value must be well before a host counts as better, 1 to 86400.
	// Default 120: power supplies come back within minutes, and go again.
	HealthyAfterS int `yaml:"healthy_after_s"`
	// Thresholds that are other than those of the rules. Default none.
	Thresholds []Threshold `yaml:"thresholds"`
}

// Threshold of a rule, in its unit. 0 switches it off; -1, the default, leaves it as it is.
type Threshold struct {
	// Rule by its name, see `bumpless help thresholds`. Required.
	Rule string `yaml:"rule"`
	// Degraded and Failing: from this value on the state counts.
	Degraded int `yaml:"degraded"`
	Failing  int `yaml:"failing"`
}

// Rules of health with the site's thresholds.
func (h Health) Rules() []health.Rule {
	var list []health.Override
	for _, t := range h.Thresholds {
		list = append(list, health.Override{Rule: t.Rule, Degraded: t.Degraded, Failing: t.Failing})
	}
	return health.With(list)
}

// maxThreshold is more than any rule counts to.
const maxThreshold = 1_000_000_000

func (c *checker) health(h Health) {
	c.between("$.health.poll_s", h.PollS, 1, 3600)
	c.between("$.health.healthy_after_s", h.HealthyAfterS, 1, 86_400)
	seen := map[string]string{}
	for i, t := range h.Thresholds {
		at := fmt.Sprintf("$.health.thresholds[%d]", i)
		c.must(slices.Contains(health.Names(), t.Rule), at+".rule", "%.60q, want one of %v", t.Rule, health.Names())
		c.unique(at+".rule", "rule", t.Rule, seen)
		c.between(at+".degraded", t.Degraded, health.Keep, maxThreshold)
		c.between(at+".failing", t.Failing, health.Keep, maxThreshold)
		c.must(t.Degraded != health.Keep || t.Failing != health.Keep, at+".degraded", "missing: want degraded, failing or both")
		if t.Degraded > 0 && t.Failing > 0 {
			c.must(health.Ordered(t.Rule, t.Degraded, t.Failing), at+".failing", "%d, but the host is degraded from %d on: want failing to be the worse value", t.Failing, t.Degraded)
		}
		c.must(t.Rule != "memory_corrected" || t.Failing <= 0, at+".failing", "corrected memory errors empty no host: most servers that have them serve on for years")
	}
}

// healthFixture on a real host would hide its damage, or empty it for none.
func (c *checker) healthFixture(at string, h Host, s Site) {
	if h.HealthFixture == "" {
		return
	}
	testBed := slices.ContainsFunc(s.Hosts, func(h Host) bool { return h.Watchdog.Kind == WatchdogPowerStrip })
	c.must(testBed, at, "only for the test bed, whose servers have a %s as watchdog: this host's own hardware would not be watched", WatchdogPowerStrip)
	c.path(at, h.HealthFixture, maxPath)
}
