package bridge

import (
	"strings"
	"testing"
	"time"

	"github.com/jsimonetti/rtnetlink/v2/driver"
)

// good returns the state of a bridge without problems.
func good() State {
	return State{Name: "br-bus", Exists: true, IsBridge: true, Up: true, GroupForwardMask: peerDelay,
		Ports: []Port{{
			Name:    "eno2",
			Up:      true,
			Carrier: true,
			State:   driver.BridgePortStateForwarding,
		}, {Name: "tap1", Tap: true, Up: true, Carrier: true, State: driver.BridgePortStateForwarding}}}
}

func TestMoveToWorseBridgeIsRefused(t *testing.T) {
	none, loses, delays, silences := []Problem(nil), []Problem{{Severity: Warning}}, []Problem{{Severity: Warning},
		{Severity: Delays}}, []Problem{{Severity: Silences}}
	for _, c := range []struct {
		name        string
		here, there []Problem
		refused     bool
	}{
		{"both good", none, none, false},
		{"some frames are lost there", none, loses, false},
		{"destination delays", none, delays, true},
		{"both delay", delays, delays, true},
		{"destination is cut off", loses, silences, true},
		{"source is cut off", silences, none, false},
		{"source is cut off, destination delays", silences, delays, false},
		{"the station bus is off", silences, silences, false},
	} {
		if err := Refusal(c.here, c.there); (err != nil) != c.refused {
			t.Errorf("%s: Refusal() = %v; want a refusal: %v", c.name, err, c.refused)
		}
	}
}

func TestProblemSeverityAndRemedy(t *testing.T) {
	for _, c := range []struct {
		name     string
		change   func(*State)
		severity Severity
		text     string // expected in the first problem; "" for no problems
	}{
		{"good", func(*State) {}, 0, ""},
		{"missing", func(s *State) { *s = State{Name: "br-bus"} }, Silences, "bridge br-bus does not exist"},
		{"no bridge", func(s *State) { s.IsBridge = false }, Silences, "interface br-bus is not a Linux bridge"},
		{"down", func(s *State) { s.Up = false }, Silences, "ip link set br-bus up"},
		{"no uplink", func(s *State) { s.Ports = s.Ports[1:] }, Silences, "has no port to the station bus"},
		{"uplink down", func(s *State) { s.Ports[0] = Port{Name: "eno2"} }, Silences, "(eno2 is down)"},
		{"cable out", func(s *State) { s.Ports[0].Carrier = false }, Silences, "(eno2 has no link)"},
		{"blocked by STP", func(s *State) { s.Ports[0].State = driver.BridgePortStateBlocking }, Silences,
			"(eno2 is blocking)"},
		{"a second uplink works", func(s *State) { s.Ports = append(s.Ports, Port{Name: "eno3", Up: true}) }, 0, ""},
		{"STP", func(s *State) { s.STP, s.ForwardDelay = true, 15*time.Second }, Delays,
			"cut off from the station bus for 30s"},
		{"VLAN filter", func(s *State) { s.VLANFiltering = true }, Warning, "vlan_filtering 0"},
		{"PTP", func(s *State) { s.GroupForwardMask = 8 }, Warning, "group_fwd_mask 0x4008"},
		{"IP firewall", func(s *State) { s.Firewall.DropsIP = "chain FORWARD" }, Warning, "(chain FORWARD)"},
		{"frame firewall", func(s *State) { s.Firewall.DropsAll, s.VLANFiltering = "chain f", true }, Silences,
			"(chain f)"},
		{"firewall not checked", func(s *State) { s.Firewall.NotChecked = "no answer" }, Notice, "no answer"},
	} {
		s := good()
		c.change(&s)
		list := s.Problems()
		if c.text == "" {
			if len(list) != 0 {
				t.Errorf("%s: Problems() = %v; want none", c.name, list)
			}
			continue
		}
		if len(list) == 0 || list[0].Severity != c.severity || !strings.Contains(list[0].String(), c.text) {
			t.Errorf("%s: Problems() = %v; want first %q of severity %d", c.name, list, c.text, c.severity)
		}
	}
}
