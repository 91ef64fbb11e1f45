// Package runner runs drills on this host and connects them to the rest of the daemon. Package drill defines what
// each drill does and when it is refused.
//
//	runner.go      starts drills, injects faults on this host and collects measurements
//	hold.go        the site-wide drill lock; finishes drills whose runner has failed
//	approval.go    approval by a second user
//	schedule.go    scheduled drills from the configuration
package runner
