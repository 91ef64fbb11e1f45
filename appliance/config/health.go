package config

import (
	"fmt"
	"slices"

	"bumpless/watchdog/health"
)

// Health configures the monitoring of each host's hardware.
type Health struct {
	// PollS is the interval between readings of all sensors, in seconds, 1 to 3600. One reading takes a few
	// milliseconds. A BMC is polled only once a minute. Default 10.
	PollS int `yaml:"poll_s"`
	// HealthyAfterS is how long a sensor must stay in range before the host's health improves, in seconds, 1 to
	// 86400. Default 120, because a faulty power supply often recovers and fails again within minutes.
	HealthyAfterS int `yaml:"healthy_after_s"`
	// Thresholds overrides the built-in thresholds of health rules. Default none.
	Thresholds []Threshold `yaml:"thresholds"`
}

// Threshold overrides the thresholds of one health rule.
type Threshold struct {
	// Rule is the name of the rule; see `bumpless help thresholds`. Required.
	Rule string `yaml:"rule"`
	// Degraded is the value, in the rule's unit, from which the host counts as degraded. 0 disables this threshold.
	// Set degraded, failing or both. Default -1: keep the built-in threshold.
	Degraded int `yaml:"degraded"`
	// Failing is the value, in the rule's unit, from which the host counts as failing. It must be worse than
	// degraded. 0 disables this threshold. Default -1: keep the built-in threshold.
	Failing int `yaml:"failing"`
}

// Rules returns the health rules with the site's thresholds applied.
func (h Health) Rules() []health.Rule {
	var list []health.Override
	for _, t := range h.Thresholds {
		list = append(list, health.Override{Rule: t.Rule, Degraded: t.Degraded, Failing: t.Failing})
	}
	return health.With(list)
}

// maxThreshold is the largest accepted threshold. It exceeds any value that a rule measures.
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
		c.must(t.Degraded != health.Keep || t.Failing != health.Keep, at+".degraded",
			"missing: want degraded, failing or both")
		if t.Degraded > 0 && t.Failing > 0 {
			c.must(health.Ordered(t.Rule, t.Degraded, t.Failing), at+".failing",
				"%d, but the degraded threshold is %d: want failing to be the worse value", t.Failing, t.Degraded)
		}
		c.must(t.Rule != "memory_corrected" || t.Failing <= 0, at+".failing",
			"corrected memory errors cannot mark a host as failing: most servers with such errors run for years")
	}
}

// healthFixture allows a fixture only in the test bed. On a real host it would hide hardware faults, or evacuate
// a healthy host.
func (c *checker) healthFixture(at string, h Host, s Site) {
	if h.HealthFixture == "" {
		return
	}
	testBed := slices.ContainsFunc(s.Hosts, func(h Host) bool { return h.Watchdog.Kind == WatchdogPowerStrip })
	c.must(testBed, at,
		"only for the test bed, whose servers have a %s as watchdog: this host's real hardware would not be monitored",
		WatchdogPowerStrip)
	c.path(at, h.HealthFixture, maxPath)
}
