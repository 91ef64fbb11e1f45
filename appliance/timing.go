package main

import "bumpless/appliance/config"

// explainFailoverDelay explains how the site's failover delay is composed. The error lists each timing constraint that
// the configuration violates. Run performs the same check.
func explainFailoverDelay(s config.Site) (string, error) {
	t := s.Timing.Agent()
	return t.ExplainFailoverDelay(), t.Validate()
}

// failoverDelayS returns the site's failover delay in seconds.
func failoverDelayS(s config.Site) float64 {
	return s.Timing.Agent().FailoverDelay().Seconds()
}
