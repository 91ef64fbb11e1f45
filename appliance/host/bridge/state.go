package bridge

import (
	"time"

	"github.com/jsimonetti/rtnetlink/v2/driver"
)

// State of a bridge at one moment.
type State struct {
	Name string
	// Exists: an interface of that name does. IsBridge: it is a Linux bridge.
	Exists, IsBridge bool
	Up               bool
	Ports            []Port

	// STP is the spanning tree protocol, run by the kernel or by a program. A new port
	// then waits twice the ForwardDelay before it passes frames.
	STP          bool
	ForwardDelay time.Duration
	// GroupForwardMask has a bit for each address 01:80:c2:00:00:0X, from bit 0 on,
	// whose frames the bridge passes. It keeps the others.
	GroupForwardMask uint16
	VLANFiltering    bool
	Firewall         Firewall
}

// Port of a bridge.
type Port struct {
	Name string
	// Tap: a guest is behind it. Any other port leads out of the host.
	Tap bool
	Up  bool
	// Carrier: the cable is in, and the other end is up.
	Carrier bool
	// State is what the bridge does with the port's frames.
	State driver.BridgePortState
}

// passes tells whether frames go through the port.
func (p Port) passes() bool { return p.Carrier && p.State == driver.BridgePortStateForwarding }

// Firewall is what a firewall does to the frames that the bridge passes from port to
// port.
type Firewall struct {
	// DropsIP and DropsAll name the chain that drops IP frames, and frames of every
	// kind; "" for none.
	DropsIP, DropsAll string
	// NotChecked says why nothing can be said of some of the rules; "" when all were
	// looked at.
	NotChecked string
}

// Uplinks are the ports that lead to the station bus.
func (s State) Uplinks() (list []Port) {
	for _, p := range s.Ports {
		if !p.Tap {
			list = append(list, p)
		}
	}
	return list
}
