// Package monitor has what this host measures and listens to: certificates' dates, the
// station bus, how soon a guest sends after a move, and any other Source.
//
// A Source gives observations when it is read. The Observer reads each one on a
// goroutine of its own, in bounded time, and turns what is not OK into warnings. To add
// one: implement Source, and start it in appliance/node (sources.go).
package monitor
