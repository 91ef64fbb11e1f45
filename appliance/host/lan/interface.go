package lan

import (
	"net"
	"slices"
	"strings"
)

// Interface returns the name of the network interface that has the IP address, or "" if none has it.
func Interface(address string) string {
	address, _, _ = strings.Cut(address, "%") // strip the IPv6 zone
	want := net.ParseIP(address)
	all, err := net.Interfaces()
	if err != nil {
		return ""
	}
	for _, i := range all {
		addresses, err := i.Addrs()
		if err == nil && slices.ContainsFunc(addresses, func(a net.Addr) bool {
			n, ok := a.(*net.IPNet)
			return ok && n.IP.Equal(want)
		}) {
			return i.Name
		}
	}
	return ""
}
