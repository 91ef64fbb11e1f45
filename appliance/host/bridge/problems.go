package bridge

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Severity of a problem, the mildest first.
type Severity int

// Severities.
const (
	// Notice concerns some sites only.
	Notice Severity = iota
	// Warning: some of the guests' frames are lost.
	Warning
	// Delays: a guest that comes to this host is not heard for some seconds. Those that
	// are here are.
	Delays
	// Silences: no guest of this host is heard.
	Silences
)

// Problem of a bridge.
type Problem struct {
	Severity Severity `json:"severity"`
	Summary  string   `json:"summary"` // is wrong
	Impact   string   `json:"impact"`  // that matters
	Remedy   string   `json:"remedy"`  // to mend it
}

func (p Problem) String() string { return p.Summary + ": " + p.Impact + "; " + p.Remedy }

// Refusal says why a guest must not move from a host whose bridge has the problems here
// to one with those there; nil when it will be heard there as it is here, or better.
func Refusal(here, there []Problem) error {
	worst := func(list []Problem) (worst Problem) {
		for _, p := range list {
			if p.Severity > worst.Severity {
				worst = p
			}
		}
		return worst
	}
	if to := worst(there); to.Severity >= Delays && worst(here).Severity < Silences {
		return errors.New(to.String())
	}
	return nil
}

// peerDelay is the bit of 01:80:c2:00:00:0e in the group forward mask. PTP measures
// the delay of each link with frames to that address (IEEE 1588, annex F), as
// IEC 61850-9-3 demands.
const peerDelay = 1 << 0xe

// Problems of the bridge, the worst first; none when guests are heard at once.
func (s State) Problems() []Problem {
	if p, broken := s.unusable(); broken {
		return []Problem{p}
	}
	var list []Problem
	if p, silent := s.cutOff(); silent {
		list = append(list, p)
	}
	if s.STP && s.ForwardDelay > 0 {
		list = append(list, Problem{Delays, fmt.Sprintf("bridge %s speaks STP with a forward delay of %v", s.Name, s.ForwardDelay),
			fmt.Sprintf("each guest that is started or moved here is not heard on the station bus for %v", (2 * s.ForwardDelay).Round(time.Second)),
			"switch STP off where no second path to the station bus exists: `ip link set " + s.Name + " type bridge stp_state 0`, and the same in the host's network configuration"})
	}
	list = append(list, s.losses()...)
	slices.SortStableFunc(list, func(a, b Problem) int { return int(b.Severity - a.Severity) })
	return list
}

func (s State) unusable() (Problem, bool) {
	const why = "no guest of this host is heard on the station bus"
	switch {
	case !s.Exists:
		return Problem{Silences, "bridge " + s.Name + " does not exist", why, "create it, or correct hosts[].bus_bridge in the site file"}, true
	case !s.IsBridge:
		return Problem{Silences, "interface " + s.Name + " is not a Linux bridge", why, "name a Linux bridge in hosts[].bus_bridge of the site file"}, true
	case !s.Up:
		return Problem{Silences, "bridge " + s.Name + " is down", why, "bring it up: `ip link set " + s.Name + " up`"}, true
	}
	return Problem{}, false
}

// cutOff: no port passes frames to the station bus.
func (s State) cutOff() (Problem, bool) {
	const why = "guests of this host are heard by each other only"
	ports := s.Uplinks()
	if len(ports) == 0 {
		return Problem{Silences, "bridge " + s.Name + " has no port to the station bus", why,
			"add the station bus's interface: `ip link set INTERFACE master " + s.Name + "`"}, true
	}
	var states []string
	linked := false
	for _, p := range ports {
		switch {
		case p.passes():
			return Problem{}, false
		case !p.Up:
			states = append(states, p.Name+" is down")
		case !p.Carrier:
			states = append(states, p.Name+" has no link")
		default:
			linked = true
			states = append(states, p.Name+" is "+p.State.String())
		}
	}
	do := "check the cable and the switch"
	if linked {
		do = "check STP in the switches and on the bridge; a port that is listening or learning forwards soon"
	}
	return Problem{Silences, "bridge " + s.Name + " has no connection to the station bus (" + strings.Join(states, ", ") + ")", why, do}, true
}

// losses are the frames that a bridge which works does not pass.
func (s State) losses() (list []Problem) {
	if at := s.Firewall.DropsAll; at != "" {
		list = append(list, Problem{Silences, "a firewall drops what bridge " + s.Name + " passes (" + at + ")", "GOOSE, Sampled Values and IP of the guests are lost",
			"let it accept frames that cross " + s.Name})
	}
	if at := s.Firewall.DropsIP; at != "" {
		list = append(list, Problem{Warning, "a firewall drops IP packets that cross bridge " + s.Name + " (" + at + ")", "MMS, NTP and all other IP of the guests is lost; GOOSE and Sampled Values are not",
			"`sysctl net.bridge.bridge-nf-call-iptables=0`, or accept them: `iptables -I FORWARD -i " + s.Name + " -o " + s.Name + " -j ACCEPT`"})
	}
	if s.VLANFiltering {
		list = append(list, Problem{Warning, "bridge " + s.Name + " filters VLANs", "guests' frames with a VLAN id that their port does not have are lost, GOOSE and Sampled Values among them",
			"`ip link set " + s.Name + " type bridge vlan_filtering 0`, unless ports of guests have a `vlan`"})
	}
	if s.GroupForwardMask&peerDelay == 0 {
		list = append(list, Problem{Warning, "bridge " + s.Name + " keeps PTP's peer delay messages", "a guest that takes its time by PTP (IEC 61850-9-3) is not synchronised",
			fmt.Sprintf("`ip link set %s type bridge group_fwd_mask %#x`", s.Name, s.GroupForwardMask|peerDelay)})
	}
	if why := s.Firewall.NotChecked; why != "" {
		list = append(list, Problem{Notice, "the firewall was not checked", why, "make sure that it accepts what crosses bridge " + s.Name})
	}
	return list
}
