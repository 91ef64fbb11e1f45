// Package cluster is this host among the site's other hosts: their daemons' addresses and
// the paths to them, leases asked for and granted, commands entered into the replicated
// log through its leader, and the leadership given away when this host serves nobody.
//
//	peers.go         clients of the other daemons
//	neighbours.go    whether they answer, over which LAN
//	leaserequest.go  this host asks for its lease, by any way
//	lease.go         this host, as leader, grants one
//	propose.go       commands of the core
//	request.go       commands of people
//	requestgate.go   what a leader lets into its log
//	leadership.go    when it has to lead no longer
package cluster
