// Package fencing ensures that a host without the right to run guests does not run any. It passes this host's lease to
// the separate process that pets the watchdog (watchdog.go), and reads and switches the power of other hosts through
// their fence devices (fences.go). The agent makes all decisions. See also package holder and the folder watchdog.
package fencing
