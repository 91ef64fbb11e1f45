// Package control handles users' queries and commands. endpoints.go lists its handlers.
//
//	status.go         status, events, explain
//	health.go         hardware health of the hosts
//	move.go           move
//	drain.go          drain and resume
//	preflight.go      checks with both hosts before a move is proposed
//	checkmoves.go     the same checks for moves that the leader may start automatically
//	drainplan.go      what a drain would do with each guest
//	drainstalled.go   why an accepted drain makes no progress
//	progress.go       follows a move or a drain to its end
//	members.go        init, host add, remove and replace
//	confirmoff.go     an operator's confirmation that a host is off
//	revoke.go         certificate revocation
//	console.go        a guest's serial console
//	screen.go         a guest's screen
//	latency.go        wake-up latency of a host's CPUs
//	records.go        signed audit records and users' notes
//
// Handlers validate each command with replicated.Check for a quick response. The Raft state machine validates it
// again. Package drill/runner runs drills.
package control
