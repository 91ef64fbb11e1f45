// Package control handles users' queries and commands. endpoints.go lists its handlers.
//
//	status.go         status, events, explain
//	health.go         how the hosts' hardware is
//	move.go           move
//	drain.go          drain and resume: refused, planned, entered
//	preflight.go      asks the hosts of a move, before it is entered, what they would refuse
//	checkmoves.go     the same for the moves that the leader may begin by itself
//	drainplan.go      what a drain would do, guest by guest
//	drainstalled.go   why a drain that was accepted does not go on
//	progress.go       follows a move or a drain to its end
//	members.go        init, host add, remove and replace
//	confirmoff.go     a person says that a host is off
//	revoke.go         certificates that are valid no longer
//	console.go        a guest's serial line
//	screen.go         a guest's screen
//	latency.go        how late a host's CPUs wake up
//	records.go        signed records, and what people add to them
//
// Each order is judged by replicated.Check here, for a quick answer, and again by the log. Drills are
// conducted by package drill/runner.
package control
