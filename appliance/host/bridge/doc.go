// Package bridge inspects the Linux bridge that connects guests to the station bus, and keeps guests attached to it.
//
//	inspect.go       reads the bridge and its ports from the kernel (rtnetlink)
//	firewall.go      checks whether a firewall drops bridged frames (nftables)
//	filter.go        limits the source addresses and the rate of a guest's frames (nftables)
//	problems.go      derives problems and remedies from a State, without I/O
//	provide.go       creates a missing bridge for a configured port
//	rejoin.go        watches the bridge, and reattaches guests that were detached
//	reachability.go  checks that guests' frames reach the bridge's uplink
//
// The site's operator owns an existing bridge. This package attaches ports to it and changes nothing else. Disabling STP
// on a site that relies on it would create a loop and take down the whole station bus. A guest's port cannot skip
// the forward delay either, because the kernel refuses to set a port's state while it runs STP (EBUSY,
// br_set_port_state).
package bridge
