// Package cluster connects this host to the other hosts of the site. It monitors the network paths to them, requests
// and grants leases, submits Raft commands through the leader, and transfers the leadership if this host can no longer
// serve the others.
package cluster
