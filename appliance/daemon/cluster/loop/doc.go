// Package loop feeds events to this host's agent, one at a time, and dispatches the resulting actions. The other
// parts of the daemon use it to post their observations and to read the cluster state.
package loop
