// Package monitor has what this host measures and listens to: certificates' dates, the
// station bus, how soon a guest sends after a move, and any other Source.
//
// Most of its types implement alarm.Source. To add one, implement that interface and start it in package daemon
// (sources.go).
package monitor
