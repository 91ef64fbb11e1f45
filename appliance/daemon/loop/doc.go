// Package loop feeds the HA core of this host with events, one at a time, and hands out
// the actions that it answers with. The parts of the daemon post what they observe
// here, and read the replicated state here.
package loop
