package config

import (
	"fmt"
	"slices"

	"bumpless/watchdog/health"
)

// Health configures the monitoring of each host's hardware.
type Health struct {
	// Thresholds overrides the built-in thresholds of health rules. Default none.
	Thresholds []Threshold `yaml:"thresholds"`
	// Accepted lists the findings that operators tolerate, at most 256. `bumpless host accept` adds them. Default
	// none.
	Accepted []AcceptedFinding `yaml:"accepted"`
}

// AcceptedFinding is a hardware finding that does not count towards its host's health, until it gets worse.
type AcceptedFinding struct {
	// Host is the name of the host. Required.
	Host string `yaml:"host"`
	// Component is the component's name, as `bumpless host show` shows it. Required.
	Component string `yaml:"component"`
	// Rule is the name of the health rule. Default none, for a sensor source that cannot be read.
	Rule string `yaml:"rule"`
	// State is the worst state that is tolerated: unknown, degraded or failing. Required.
	State string `yaml:"state"`
	// Count is the highest tolerated number of errors, sectors, pages or lanes. Default 0.
	Count int `yaml:"count"`
}

// Acceptances returns the accepted findings of a host.
func (h Health) Acceptances(host string) (list []health.Acceptance) {
	for _, a := range h.Accepted {
		if a.Host == host {
			list = append(list,
				health.Acceptance{Rule: a.Rule, Component: a.Component, State: health.State(a.State), Count: a.Count})
		}
	}
	return list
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

const maxAccepted = 256

// maxThreshold is the largest accepted threshold. It exceeds any value that a rule measures.
const maxThreshold = 1_000_000_000

func (c *checker) health(h Health) {
	c.must(len(h.Accepted) <= maxAccepted, "$.health.accepted", "%d findings, want at most %d", len(h.Accepted), maxAccepted)
	for i, a := range h.Accepted {
		at := fmt.Sprintf("$.health.accepted[%d]", i)
		c.must(a.Host != "", at+".host", "missing: want the name of a host")
		c.must(a.Component != "", at+".component", "missing: want a component that `bumpless host show` shows")
		c.must(a.Rule == "" || slices.Contains(health.Names(), a.Rule), at+".rule",
			"%.60q, want one of %v", a.Rule, health.Names())
		c.must(slices.Contains(health.States[1:], health.State(a.State)), at+".state",
			"%.60q, want one of %v", a.State, health.States[1:])
		c.must(a.Count >= 0, at+".count", "%d, want at least 0", a.Count)
	}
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

// healthFixture checks that a directory of simulated sensor files is configured only in the test bed. On a real host,
// such files would hide hardware faults, or cause guests to be moved off a healthy host.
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
