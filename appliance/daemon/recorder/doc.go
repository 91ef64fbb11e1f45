// Package recorder writes the site's audit records (see package audit). It detects events in the cluster state,
// collects each host's measurements, gets a second host's signature, and distributes the record to all hosts.
//
//	events.go    finds the events between two cluster states, without side effects
//	recorder.go  drafts a record for each event on the leader
//	backlog.go   holds the events without a record, and takes over the events that the leader has missed
//	write.go     measures, numbers, signs and distributes a record
//	peers.go     handles requests from other hosts
//	history.go   counts the moves and failovers for the front ends
package recorder
