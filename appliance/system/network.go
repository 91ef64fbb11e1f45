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

// Interface names by role. The kernel's default names change when the hardware changes.
const (
	lanAName       = "lan-a"
	lanBName       = "lan-b"
	busName        = "bus"
	managementName = "management"
	// A station bus with PRP also has two physical ports, the kernel's PRP device, and the veth peer of busName.
	busAName  = "bus-a"
	busBName  = "bus-b"
	prpName   = "bus-prp"
	prpInside = "bus-inside"
)

// setUpNetworks renames the ports and assigns their addresses. It also creates the bridges for the station bus and its
// VLANs.
func setUpNetworks(c machineConfig, vlans []vlan) error {
	exists := func(name string) bool {
		_, err := net.InterfaceByName(name)
		return err == nil
	}
	n := networks{ports: physicalPorts(), exists: exists}
	n.set(c, vlans)
	// With -force, ip continues after a failed line, for example if a device already exists.
	return errors.Join(n.problems, command(strings.Join(n.lines, "\n")+"\n", "ip", "-force", "-batch", "-"))
}

// setRouter makes the address the default route, or removes that route if the address is "".
func setRouter(address string) error {
	for _, family := range []string{"-4", "-6"} {
		_ = command("", "ip", family, "route", "delete", "default") // there may be none
	}
	if address == "" {
		return nil
	}
	return command("", "ip", "route", "add", "default", "via", address)
}

// vlan is a VLAN on the station bus, with the bridge that connects guests to it.
type vlan struct {
	id     int
	bridge string
}

// vlansOf returns the VLANs of the host's guest networks.
func vlansOf(site config.Site, host config.Host) (list []vlan) {
	for _, network := range slices.Sorted(maps.Keys(host.Networks)) {
		if id := site.VLANs[network]; id != 0 {
			list = append(list, vlan{id, host.Networks[network]})
		}
	}
	return list
}

// physicalPorts returns the interfaces that have a hardware device. It omits bridges, which share the MAC address of a
// port.
func physicalPorts() []net.Interface {
	all, _ := net.Interfaces() // on an error, the caller reports each port as missing
	return slices.DeleteFunc(all, func(p net.Interface) bool {
		_, err := os.Stat("/sys/class/net/" + p.Name + "/device")
		return err != nil
	})
}

// networks collects the commands for `ip -batch` and the errors about missing ports.
type networks struct {
	ports    []net.Interface
	exists   func(name string) bool // reports whether a device was created at an earlier start of the daemon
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
	n.lan(managementName, c.Management)
	switch {
	case c.Bus.MAC == "":
	case c.Bus.MACB == "":
		n.rename(busName, c.Bus.MAC)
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

// rename gives the port with that MAC address its name, and reports whether the port exists.
func (n *networks) rename(name, mac string) bool {
	now, ok := portWith(mac, n.ports)
	if !ok {
		n.problems = errors.Join(n.problems, fmt.Errorf("no port has the MAC address %s that is configured for %s; "+
			"if the network card was replaced, set the port again at the console", mac, name))
		return false
	}
	if now != name {
		n.add("link set dev %s down", now)
		n.add("link set dev %s name %s", now, name)
	}
	return true
}

func (n *networks) lan(name string, p port) {
	if p.MAC == "" || !n.rename(name, p.MAC) {
		return
	}
	if p.Address != "" {
		n.add("address replace %s dev %s", p.Address, name)
	}
	n.add("link set dev %s up", name)
}

// prpMTU leaves room for the 6-byte PRP trailer after a full-size frame (IEC 62439-3).
const prpMTU = 1506

// prp combines two ports into one redundant PRP device. The kernel's PRP device sends with its own MAC address, so
// guests cannot be bridged to it directly. They connect to its interlink port instead, which forwards frames for other
// MAC addresses like a PRP redundancy box (RedBox).
func (n *networks) prp(b bus) {
	a, second := n.rename(busAName, b.MAC), n.rename(busBName, b.MACB)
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

// bridge creates a bridge if it does not exist. STP is off, because it would block each new guest's port for 30 s. The
// forwarding mask lets PTP peer delay messages through (IEC 61850-9-3).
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
