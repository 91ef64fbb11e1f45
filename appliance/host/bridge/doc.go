// Package bridge inspects the Linux bridge that connects guests to the station bus, and keeps guests attached to it.
//
// The site's operator owns an existing bridge. This package attaches ports to it and changes nothing else. Disabling
// STP on a site that relies on it would create a loop and take down the whole station bus. A guest's port cannot skip
// the forward delay either, because the kernel refuses to set a port's state while it runs STP (EBUSY,
// br_set_port_state).
package bridge
