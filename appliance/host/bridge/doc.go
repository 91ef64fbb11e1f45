// Package bridge looks at the Linux bridge that joins guests to the station bus,
// and keeps guests joined to it.
//
//	inspect.go       the bridge and its ports, from the kernel (rtnetlink)
//	firewall.go      whether a firewall drops what the bridge passes (nftables)
//	problems.go      pure: what is wrong with a bridge, and what to do
//	rejoin.go        watches the bridge, and joins guests that left it
//	reachability.go  whether guests are heard behind the bridge
//
// The bridge belongs to the site. This package joins guests to it and changes nothing
// else: to switch STP off where the site relies on it makes a loop, which stops the
// whole station bus. Nor can a guest's port skip the forward delay: the kernel refuses
// to set the state of a port while it runs STP itself (EBUSY, br_set_port_state).
package bridge
