package bridge

import (
	"time"

	"github.com/jsimonetti/rtnetlink/v2/driver"
)

// State is a snapshot of a bridge's configuration and ports.
type State struct {
	Name string
	// Exists is true if an interface of that name exists, and IsBridge if that interface is a Linux bridge.
	Exists, IsBridge bool
	Up               bool
	Ports            []Port

	// STP is true if the kernel or a daemon runs the spanning tree protocol. A new port then waits twice the
	// ForwardDelay before it forwards frames.
	STP          bool
	ForwardDelay time.Duration
	// GroupForwardMask has bit X set if the bridge forwards frames for the address 01:80:c2:00:00:0X.
	GroupForwardMask uint16
	VLANFiltering    bool
	Firewall         Firewall
}

// Port is an interface that is attached to a bridge.
type Port struct {
	Name string
	// Tap is true for a guest's tap. Every other port counts as an uplink.
	Tap bool
	Up  bool
	// Carrier is true if the cable is connected and the other end is up.
	Carrier bool
	// State is the port's STP state, such as blocking or forwarding.
	State driver.BridgePortState
}

// passes reports whether the port forwards frames.
func (p Port) passes() bool { return p.Carrier && p.State == driver.BridgePortStateForwarding }

// Firewall describes how the host's firewall treats frames that cross the bridge.
type Firewall struct {
	// DropsIP names the chain that drops IP packets, and DropsAll the chain that drops all frames. Each is "" if
	// there is no such chain.
	DropsIP, DropsAll string
	// NotChecked is the reason why some rules could not be inspected, or "" if all were.
	NotChecked string
}

// Uplinks returns the ports that lead to the station bus, which are all ports except taps.
func (s State) Uplinks() (list []Port) {
	for _, p := range s.Ports {
		if !p.Tap {
			list = append(list, p)
		}
	}
	return list
}
