//go:build linux

package lan

import (
	"net"
	"net/netip"

	"golang.org/x/sys/unix"

	"bumpless/appliance/host/netcache"
	"bumpless/migrate/listener"
)

// The addresses and interfaces of this host, which several loops check once a second.
var (
	hostAddresses = netcache.Cache[listener.Interfaces]{
		Groups: unix.RTMGRP_IPV4_IFADDR | unix.RTMGRP_IPV6_IFADDR,
		Read:   listener.ReadInterfaces,
	}
	hostInterfaces = netcache.Cache[[]net.Interface]{Groups: unix.RTMGRP_LINK, Read: net.Interfaces}
)

// Interface returns the name of the network interface that has the IP address, or "" if none has it.
func Interface(address string) string {
	ip, err := netip.ParseAddr(address)
	if err != nil {
		return ""
	}
	all, _ := hostAddresses.Get() // after an error, no interface is known to have the address
	index := all[ip.WithZone("").Unmap()]
	return findInterface(func(i net.Interface) bool { return i.Index == index }).Name
}

// findInterface returns the first interface that matches, or the zero value.
func findInterface(match func(net.Interface) bool) net.Interface {
	all, _ := hostInterfaces.Get() // after an error, no interface matches
	for _, i := range all {
		if match(i) {
			return i
		}
	}
	return net.Interface{}
}
