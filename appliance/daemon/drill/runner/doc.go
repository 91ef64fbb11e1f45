// Package runner has a host conduct drills on the running site. What each drill does, and when it is
// refused, is in package drill.
//
//	runner.go      begins a drill, and does its part on this host: its faults, its measurements
//	hold.go        holds the site for it in the log; ends drills whose conductor was lost
//	approval.go    drills that wait for a second person
//	schedule.go    drills of the site file
package runner
