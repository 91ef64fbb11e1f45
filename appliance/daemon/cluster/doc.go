// Package cluster connects this host to the other hosts of the site. It monitors the network paths to them, requests
// and grants leases, submits Raft commands through the leader, and transfers the leadership if this host can no longer
// serve the others.
//
//	peers.go         API clients for the other daemons
//	neighbours.go    which hosts are reachable, and over which LAN
//	leaserequest.go  requesting this host's lease, directly or through a relay
//	lease.go         granting leases as the leader
//	propose.go       Raft commands from the agent
//	request.go       Raft commands from users
//	requestgate.go   the leader's admission check for commands
//	leadership.go    leadership transfer
package cluster
