// Package lan dials other hosts, and accepts connections on this host's addresses, one for each LAN. It serves
// whichever of those addresses the host currently has.
//
// An address can be missing because a cable is unplugged, a switch is still booting, or IPv6 duplicate address
// detection is still running. The daemon must still start then, because the other LAN may work.
package lan
