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
			continue // it has just gone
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

// nicWith the address; ok is false when none has it.
func nicWith(list []nic, address string) (nic, bool) {
	address, _, _ = strings.Cut(address, "%") // a zone
	i := slices.IndexFunc(list, func(n nic) bool { return slices.ContainsFunc(n.addresses, net.ParseIP(address).Equal) })
	if i < 0 {
		return nic{}, false
	}
	return list[i], true
}

// lanNames in the order of a host's addresses.
var lanNames = []string{"LAN A", "LAN B"}

func (m *machine) checkAddresses(context.Context) []Finding {
	list, err := nics()
	if err != nil {
		return []Finding{notChecked("this host's addresses", err, "run it as root")}
	}
	return append(judgeAddresses(m.self, list), m.checkWake()...)
}

func judgeAddresses(self config.Host, list []nic) (found []Finding) {
	usable := map[string]string{} // interface by LAN
	for i, address := range self.Addresses() {
		n, ok := nicWith(list, address)
		f := Finding{Severity: Warning, Impact: "this host has no connection over " + lanNames[i]}
		switch {
		case !ok:
			f.Summary = fmt.Sprintf("no interface has the address %s (%s)", address, lanNames[i])
			f.Remedy = fmt.Sprintf("configure it, or correct the site file; until the next boot: `ip address add %s/PREFIX dev INTERFACE`", address)
		case !n.up:
			f.Summary, f.Remedy = fmt.Sprintf("interface %s (%s) is down", n.name, lanNames[i]), fmt.Sprintf("`ip link set %s up`", n.name)
		case !n.carrier:
			f.Summary, f.Remedy = fmt.Sprintf("interface %s (%s) has no link", n.name, lanNames[i]), "check the cable and the switch"
		default:
			usable[lanNames[i]] = n.name
			if n.name == self.BusBridge {
				found = append(found, Finding{Severity: Warning, Summary: fmt.Sprintf("%s is on the station bus bridge %s", lanNames[i], n.name),
					Impact: "moves and the hosts' own traffic load the station bus", Remedy: "give it an interface and a switch of its own"})
			}
			continue
		}
		found = append(found, f)
	}
	if len(usable) == 0 {
		for i := range found {
			found[i].Severity = Critical
			found[i].Impact = "without a LAN this host gets no lease, and runs no guest"
		}
	}
	return append(found, judgeRedundancy(self, usable)...)
}

// judgeRedundancy of the LANs that can be used, by their interfaces.
func judgeRedundancy(self config.Host, usable map[string]string) []Finding {
	a, b := usable[lanNames[0]], usable[lanNames[1]]
	switch {
	case self.LanB == "":
		return []Finding{{Severity: Warning, Summary: "the site file gives this host one LAN", Impact: "the loss of a cable or a switch stops its guests", Remedy: "give it a second one: hosts[].lan_b"}}
	case a == "" || b == "":
		return nil // said already
	case a == b:
		return []Finding{{Severity: Warning, Summary: fmt.Sprintf("LAN A and LAN B are both on interface %s", a), Impact: "one cable or switch takes both", Remedy: "use a port and a switch for each"}}
	}
	return []Finding{fine("LAN A %s on %s, LAN B %s on %s", self.LanA, a, self.LanB, b)}
}
