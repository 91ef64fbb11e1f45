// Package recorder writes this site's records (package audit): it finds in the replicated
// log what has happened, asks each host what it measured, has the record signed by a second
// host, and gives it to all.
//
//	events.go    pure: what happened between two states of the log
//	recorder.go  the leader writes a record for each of them
//	write.go     measured, numbered, signed, handed out
//	peers.go     what the other hosts ask of this one
package recorder
