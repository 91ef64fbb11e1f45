package bridge

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Severity ranks the problems of a bridge. Higher values are worse.
type Severity int

// Values of Severity.
const (
	// Notice marks a finding that matters only on some sites.
	Notice Severity = iota
	// Warning means that some of the guests' frames are lost.
	Warning
	// Delays means that a guest that starts on or moves to this host is cut off from the station bus for some
	// seconds. Guests that already run here are not affected.
	Delays
	// Silences means that all guests on this host are cut off from the station bus.
	Silences
)

// Problem is a fault or misconfiguration of a bridge, described for an operator.
type Problem struct {
	Severity Severity `json:"severity"`
	Summary  string   `json:"summary"` // what is wrong
	Impact   string   `json:"impact"`  // why it matters
	Remedy   string   `json:"remedy"`  // how to fix it
}

func (p Problem) String() string { return p.Summary + ": " + p.Impact + "; " + p.Remedy }

// Refusal returns an error if a move would make a guest's connection to the station bus worse. src and dst are the
// problems of the source's and the destination's bridge. A guest that is already cut off may always move.
func Refusal(src, dst []Problem) error {
	worst := func(list []Problem) (worst Problem) {
		for _, p := range list {
			if p.Severity > worst.Severity {
				worst = p
			}
		}
		return worst
	}
	if to := worst(dst); to.Severity >= Delays && worst(src).Severity < Silences {
		return errors.New(to.String())
	}
	return nil
}

// peerDelay is the bit for 01:80:c2:00:00:0e in the group forward mask. PTP sends its peer delay messages to that
// address (IEEE 1588, annex F), and IEC 61850-9-3 requires them.
const peerDelay = 1 << 0xe

// Problems returns the bridge's problems, worst first. It is empty if guests can reach the station bus at once.
func (s State) Problems() []Problem {
	if p, broken := s.unusable(); broken {
		return []Problem{p}
	}
	var list []Problem
	if p, silent := s.cutOff(); silent {
		list = append(list, p)
	}
	if s.STP && s.ForwardDelay > 0 {
		list = append(list, Problem{
			Severity: Delays,
			Summary:  fmt.Sprintf("bridge %s runs STP with a forward delay of %v", s.Name, s.ForwardDelay),
			Impact: fmt.Sprintf("each guest that is started or moved here is cut off from the station bus for %v",
				(2 * s.ForwardDelay).Round(time.Second)),
			Remedy: "if there is no second path to the station bus, switch STP off: `ip link set " + s.Name +
				" type bridge stp_state 0`, and do the same in the host's network configuration",
		})
	}
	list = append(list, s.losses()...)
	slices.SortStableFunc(list, func(a, b Problem) int { return int(b.Severity - a.Severity) })
	return list
}

func (s State) unusable() (Problem, bool) {
	const impact = "no guest of this host can reach the station bus"
	switch {
	case !s.Exists:
		return Problem{
			Severity: Silences,
			Summary:  "bridge " + s.Name + " does not exist",
			Impact:   impact,
			Remedy:   "create it, or correct hosts[].bus_bridge in the configuration",
		}, true
	case !s.IsBridge:
		return Problem{
			Severity: Silences,
			Summary:  "interface " + s.Name + " is not a Linux bridge",
			Impact:   impact,
			Remedy:   "name a Linux bridge in hosts[].bus_bridge of the configuration",
		}, true
	case !s.Up:
		return Problem{
			Severity: Silences,
			Summary:  "bridge " + s.Name + " is down",
			Impact:   impact,
			Remedy:   "bring it up: `ip link set " + s.Name + " up`",
		}, true
	}
	return Problem{}, false
}

// cutOff returns a problem, and true, if no port of the bridge forwards frames to the station bus.
func (s State) cutOff() (Problem, bool) {
	const impact = "guests of this host can reach only each other"
	ports := s.Uplinks()
	if len(ports) == 0 {
		return Problem{
			Severity: Silences,
			Summary:  "bridge " + s.Name + " has no port to the station bus",
			Impact:   impact,
			Remedy:   "add the station bus's interface: `ip link set INTERFACE master " + s.Name + "`",
		}, true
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
	remedy := "check the cable and the switch"
	if linked {
		remedy = "check STP in the switches and on the bridge; a port that is listening or learning forwards soon"
	}
	return Problem{
		Severity: Silences,
		Summary:  "bridge " + s.Name + " has no connection to the station bus (" + strings.Join(states, ", ") + ")",
		Impact:   impact,
		Remedy:   remedy,
	}, true
}

// losses returns the problems that make an otherwise working bridge drop frames.
func (s State) losses() (list []Problem) {
	if at := s.Firewall.DropsAll; at != "" {
		list = append(list, Problem{
			Severity: Silences,
			Summary:  "a firewall drops all frames that cross bridge " + s.Name + " (" + at + ")",
			Impact:   "the guests' GOOSE, Sampled Values and IP traffic is lost",
			Remedy:   "make the firewall accept frames that cross " + s.Name,
		})
	}
	if at := s.Firewall.DropsIP; at != "" {
		list = append(list, Problem{
			Severity: Warning,
			Summary:  "a firewall drops IP packets that cross bridge " + s.Name + " (" + at + ")",
			Impact:   "the guests' MMS, NTP and other IP traffic is lost; GOOSE and Sampled Values are not affected",
			Remedy: "run `sysctl net.bridge.bridge-nf-call-iptables=0`, or accept the packets: " +
				"`iptables -I FORWARD -i " + s.Name + " -o " + s.Name + " -j ACCEPT`",
		})
	}
	if s.VLANFiltering {
		list = append(list, Problem{
			Severity: Warning,
			Summary:  "bridge " + s.Name + " filters VLANs",
			Impact: "frames with a VLAN ID that the guest's port does not have are lost, " +
				"including GOOSE and Sampled Values",
			Remedy: "run `ip link set " + s.Name + " type bridge vlan_filtering 0`, unless a guest's port has a `vlan`",
		})
	}
	if s.GroupForwardMask&peerDelay == 0 {
		list = append(list, Problem{
			Severity: Warning,
			Summary:  "bridge " + s.Name + " blocks PTP's peer delay messages",
			Impact:   "a guest that gets its time by PTP (IEC 61850-9-3) is not synchronised",
			Remedy: fmt.Sprintf("run `ip link set %s type bridge group_fwd_mask %#x`", s.Name,
				s.GroupForwardMask|peerDelay),
		})
	}
	if reason := s.Firewall.NotChecked; reason != "" {
		list = append(list, Problem{
			Severity: Notice,
			Summary:  "the firewall was not checked",
			Impact:   reason,
			Remedy:   "make sure that it accepts frames that cross bridge " + s.Name,
		})
	}
	return list
}
