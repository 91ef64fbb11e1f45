// Package discover proposes the settings of a new host from its hardware and its networks.
//
// Observe reads the Facts, and changes nothing. Propose is a pure function of the Facts. A proposal is only the default
// answer to a question, because a machine cannot know how it is meant to be cabled.
package discover

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Facts describes a machine.
type Facts struct {
	Hostname  string
	Ports     []Port
	Watchdogs []Watchdog
	MemoryMiB int
	KVM       bool
}

// Port is a network interface that leads out of the machine. A bridge stands for its ports, which are not listed.
type Port struct {
	Name string
	MAC  string
	// Uplinks lists the ports of a bridge. It is empty for any other interface.
	Uplinks []string
	// Down is true if the operating system has not brought the port up. Its link is then unknown.
	Down          bool
	Link          bool
	SpeedMbitPerS int // 0 if unknown
	// Addresses lists the IP addresses, except for link-local addresses. IPv4 addresses come first.
	Addresses    []netip.Prefix
	DefaultRoute bool
	// Streams is true if GOOSE or Sampled Values arrive.
	Streams bool
	// Neighbours lists the addresses that have answered Facts.Probe on this port.
	Neighbours []netip.Addr
}

// Watchdog is a watchdog device.
type Watchdog struct {
	Path     string
	Identity string // the driver's name, or "" if the kernel does not report it
	Software bool   // softdog
}

// Port returns the named port, and whether it exists.
func (f Facts) Port(name string) (Port, bool) {
	i := slices.IndexFunc(f.Ports, func(p Port) bool { return p.Name == name })
	if i < 0 {
		return Port{}, false
	}
	return f.Ports[i], true
}

// IsBridge reports whether the interface is a bridge.
func (p Port) IsBridge() bool { return len(p.Uplinks) > 0 }

// String returns one line for a list of ports.
func (p Port) String() string {
	parts := []string{"no link"}
	if p.Link {
		parts[0] = "link"
	} else if p.Down {
		parts[0] = "not in use, link unknown"
	}
	if p.Link && p.SpeedMbitPerS > 0 {
		parts = append(parts, fmt.Sprintf("%d Mbit/s", p.SpeedMbitPerS))
	}
	if p.IsBridge() {
		parts = append(parts, "bridge of "+strings.Join(p.Uplinks, " and "))
	}
	for _, a := range p.Addresses {
		parts = append(parts, a.String())
	}
	if p.DefaultRoute {
		parts = append(parts, "default route")
	}
	if p.Streams {
		parts = append(parts, "receives GOOSE or Sampled Values")
	}
	return fmt.Sprintf("%-10s %s  %s", p.Name, p.MAC, strings.Join(parts, ", "))
}
