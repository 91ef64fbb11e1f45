package doctor

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"

	"bumpless/appliance/config"
)

// nic is a network interface.
type nic struct {
	name      string
	up        bool
	carrier   bool
	mtu       int // bytes
	addresses []net.IP
}

func nics() (list []nic, err error) {
	all, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("read the network interfaces: %w", err)
	}
	for _, i := range all {
		n := nic{name: i.Name, up: i.Flags&net.FlagUp != 0, carrier: i.Flags&net.FlagRunning != 0, mtu: i.MTU}
		addresses, err := i.Addrs()
		if err != nil {
			continue // the interface has just disappeared
		}
		for _, a := range addresses {
			if a, ok := a.(*net.IPNet); ok {
				n.addresses = append(n.addresses, a.IP)
			}
		}
		list = append(list, n)
	}
	return list, nil
}

// nicWith returns the interface that has the address, and reports whether there is one.
func nicWith(list []nic, address string) (nic, bool) {
	address, _, _ = strings.Cut(address, "%") // strip the IPv6 zone
	i := slices.IndexFunc(list, func(n nic) bool {
		return slices.ContainsFunc(n.addresses, net.ParseIP(address).Equal)
	})
	if i < 0 {
		return nic{}, false
	}
	return list[i], true
}

// lanNames lists the names of the LANs, indexed like a host's addresses.
var lanNames = []string{"LAN A", "LAN B"}

func (m *machine) checkAddresses(context.Context) []Finding {
	list, err := nics()
	if err != nil {
		return []Finding{notChecked("this host's addresses", err, "run it as root")}
	}
	return append(evaluateAddresses(m.self, list), m.checkWake()...)
}

func evaluateAddresses(self config.Host, list []nic) (found []Finding) {
	usable := map[string]string{} // interface name for each working LAN
	for i, address := range self.Addresses() {
		n, ok := nicWith(list, address)
		f := Finding{Severity: Warning, Impact: "this host has no connection over " + lanNames[i]}
		switch {
		case !ok:
			f.Summary = fmt.Sprintf("no interface has the address %s (%s)", address, lanNames[i])
			f.Remedy = remedy(
				fmt.Sprintf("configure the address, or correct the configuration; "+
					"until the next boot: `ip address add %s/PREFIX dev INTERFACE`", address),
				"set the port and the address with `lan-a` or `lan-b` at this host's console, "+
					"or correct the configuration")
		case !n.up:
			f.Summary = fmt.Sprintf("interface %s (%s) is down", n.name, lanNames[i])
			f.Remedy = remedy("`ip link set "+n.name+" up`", rebootHost)
		case !n.carrier:
			f.Summary, f.Remedy = fmt.Sprintf("interface %s (%s) has no link", n.name,
				lanNames[i]), "check the cable and the switch"
		default:
			usable[lanNames[i]] = n.name
			if n.name == self.BusBridge {
				found = append(found, Finding{
					Severity: Warning,
					Summary:  fmt.Sprintf("%s is on the station bus bridge %s", lanNames[i], n.name),
					Impact:   "moves and cluster traffic load the station bus",
					Remedy:   "give the LAN its own interface and switch",
				})
			}
			continue
		}
		found = append(found, f)
	}
	if len(usable) == 0 {
		for i := range found {
			found[i].Severity = Critical
			found[i].Impact = "without a LAN this host runs no guest"
		}
	}
	return append(found, evaluateRedundancy(self, usable)...)
}

// evaluateRedundancy checks that the host has two LANs on separate interfaces. usable maps each working LAN to its
// interface.
func evaluateRedundancy(self config.Host, usable map[string]string) []Finding {
	a, b := usable[lanNames[0]], usable[lanNames[1]]
	switch {
	case self.LanB == "":
		return []Finding{{
			Severity: Warning,
			Summary:  "this host is configured with only one LAN",
			Impact:   "the loss of a cable or a switch stops its guests",
			Remedy:   "add a second LAN: hosts[].lan_b",
		}}
	case a == "" || b == "":
		return nil // evaluateAddresses has reported the unusable LAN
	case a == b:
		return []Finding{{
			Severity: Warning,
			Summary:  fmt.Sprintf("LAN A and LAN B are both on interface %s", a),
			Impact:   "the failure of one cable or switch disconnects both LANs",
			Remedy:   "use a separate port and switch for each LAN",
		}}
	}
	return []Finding{fine("LAN A %s on %s, LAN B %s on %s", self.LanA, a, self.LanB, b)}
}
