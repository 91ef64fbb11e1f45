package system

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strings"

	"bumpless/appliance/config"
)

// Names of the ports after their use. The kernel's own change with the hardware.
const (
	lanAName = "lan-a"
	lanBName = "lan-b"
	busName  = "bus"
	// Of a station bus that is redundant by PRP: its two ports, the kernel's PRP device,
	// and the other end of busName.
	busAName  = "bus-a"
	busBName  = "bus-b"
	prpName   = "bus-prp"
	prpInside = "bus-inside"
)

// setUpNetworks gives the ports their names and addresses, and makes the bridges of the
// station bus and of the networks that are VLANs on it.
func setUpNetworks(c machineConfig, vlans []vlan) error {
	exists := func(name string) bool {
		_, err := net.InterfaceByName(name)
		return err == nil
	}
	n := networks{ports: physicalPorts(), exists: exists}
	n.set(c, vlans)
	// Each line on its own: what is there already is no reason to leave out the rest.
	return errors.Join(n.problems, command(strings.Join(n.lines, "\n")+"\n", "ip", "-force", "-batch", "-"))
}

// vlan of the station bus, whose bridge is a network of the guests.
type vlan struct {
	id     int
	bridge string
}

// vlansOf a host's networks.
func vlansOf(site config.Site, host config.Host) (list []vlan) {
	for _, network := range slices.Sorted(maps.Keys(host.Networks)) {
		if id := site.VLANs[network]; id != 0 {
			list = append(list, vlan{id, host.Networks[network]})
		}
	}
	return list
}

// physicalPorts of this machine; a bridge has the address of its port.
func physicalPorts() []net.Interface {
	all, _ := net.Interfaces() // none: each port is reported as missing
	return slices.DeleteFunc(all, func(p net.Interface) bool {
		_, err := os.Stat("/sys/class/net/" + p.Name + "/device")
		return err != nil
	})
}

// networks collects lines for `ip -batch`, and what is wrong with the ports.
type networks struct {
	ports    []net.Interface
	exists   func(name string) bool // a device that was made at an earlier start of the daemon
	lines    []string
	problems error
}

func (n *networks) add(format string, args ...any) {
	n.lines = append(n.lines, fmt.Sprintf(format, args...))
}

func (n *networks) set(c machineConfig, vlans []vlan) {
	n.add("link set dev lo up")
	n.lan(lanAName, c.LanA)
	n.lan(lanBName, c.LanB)
	switch {
	case c.Bus.MAC == "":
	case c.Bus.MACB == "":
		n.named(busName, c.Bus.MAC)
	default:
		n.prp(c.Bus)
	}
	if c.Bus.Bridge == "" {
		return
	}
	n.bridge(c.Bus.Bridge)
	if c.Bus.MAC != "" {
		n.join(busName, c.Bus.Bridge)
	}
	if c.Bus.Address != "" {
		n.add("address replace %s dev %s", c.Bus.Address, c.Bus.Bridge)
	}
	n.add("link set dev %s up", c.Bus.Bridge)
	for _, v := range vlans {
		n.vlan(v)
	}
}

// named gives a port its name, and tells whether it is there.
func (n *networks) named(name, mac string) bool {
	now, ok := portWith(mac, n.ports)
	if !ok {
		n.problems = errors.Join(n.problems, fmt.Errorf("no port has the address %s of %s: was the card replaced? Set it again at the console", mac, name))
		return false
	}
	if now != name {
		n.add("link set dev %s down", now)
		n.add("link set dev %s name %s", now, name)
	}
	return true
}

func (n *networks) lan(name string, p port) {
	if p.MAC == "" || !n.named(name, p.MAC) {
		return
	}
	if p.Address != "" {
		n.add("address replace %s dev %s", p.Address, name)
	}
	n.add("link set dev %s up", name)
}

// prpMTU leaves room for PRP's trailer of 6 bytes behind a full frame (IEC 62439-3).
const prpMTU = 1506

// prp joins two ports to one that is redundant. The kernel's PRP device sends with
// addresses of its own, so that guests cannot be bridged to it; they are behind its
// interlink, as behind a RedBox.
func (n *networks) prp(b bus) {
	a, second := n.named(busAName, b.MAC), n.named(busBName, b.MACB)
	if !a || !second {
		return
	}
	if !n.exists(prpName) {
		n.add("link set dev %s mtu %d", busAName, prpMTU)
		n.add("link set dev %s mtu %d", busBName, prpMTU)
		n.add("link add %s type veth peer name %s", busName, prpInside)
		n.add("link add %s type hsr slave1 %s slave2 %s interlink %s proto 1", prpName, busAName, busBName, prpInside)
	}
	for _, name := range []string{busAName, busBName, prpInside, prpName} {
		n.add("link set dev %s up", name)
	}
}

// bridge makes one, without STP: that would keep each new guest from the bus for 30 s.
// The mask lets PTP's peer delay messages through (IEC 61850-9-3).
func (n *networks) bridge(name string) {
	if !n.exists(name) {
		n.add("link add %s type bridge stp_state 0 forward_delay 0 group_fwd_mask 0x4000", name)
	}
}

func (n *networks) join(port, bridge string) {
	n.add("link set dev %s master %s", port, bridge)
	n.add("link set dev %s up", port)
}

func (n *networks) vlan(v vlan) {
	name := fmt.Sprintf("%s.%d", busName, v.id)
	if !n.exists(name) {
		n.add("link add link %s name %s type vlan id %d", busName, name, v.id)
	}
	n.bridge(v.bridge)
	n.join(name, v.bridge)
	n.add("link set dev %s up", v.bridge)
}

func portWith(mac string, ports []net.Interface) (string, bool) {
	i := slices.IndexFunc(ports, func(p net.Interface) bool { return strings.EqualFold(p.HardwareAddr.String(), mac) })
	if i < 0 {
		return "", false
	}
	return ports[i].Name, true
}
