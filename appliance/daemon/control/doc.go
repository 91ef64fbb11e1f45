// Package control handles users' queries and commands. endpoints.go lists its handlers.
//
// Handlers validate each command with replicated.Check for a quick response. The Raft state machine validates it
// again. Package drill/runner runs drills.
package control
