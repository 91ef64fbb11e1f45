package bridge

import (
	"reflect"
	"testing"
	"time"

	"github.com/jsimonetti/rtnetlink/v2/driver"
)

func inspect(t *testing.T, name string) State {
	t.Helper()
	s, err := Inspect(name)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestInspectReadsKernelState(t *testing.T) {
	if s := inspect(t, "br0"); s.Exists {
		t.Errorf("Inspect() before the bridge was made = %+v", s)
	}
	newBridge(t)
	want := State{Name: "br0", Exists: true, IsBridge: true, Up: true, GroupForwardMask: peerDelay, Ports: []Port{
		{Name: "up0", Up: true, Carrier: true, State: driver.BridgePortStateForwarding},
		{Name: "tap0", Tap: true, Up: true}, // a tap has no carrier until a process opens it
	}}
	if s := inspect(t, "br0"); !reflect.DeepEqual(s, want) {
		t.Errorf("Inspect() = %+v; want %+v", s, want)
	}
	if s := inspect(t, "up0"); !s.Exists || s.IsBridge {
		t.Errorf("Inspect(up0) = %+v; want an interface that is not a bridge", s)
	}
	ip(t, "link set br0 type bridge stp_state 1 forward_delay 1500\nlink set up0 down")
	s := inspect(t, "br0")
	if !s.STP || s.ForwardDelay != 15*time.Second || s.Ports[0].Up ||
		s.Ports[0].State != driver.BridgePortStateDisabled {
		t.Errorf("Inspect() = %+v; want STP with 15 s and an uplink that is down", s)
	}
	if p := s.Problems(); len(p) != 2 {
		t.Errorf("Problems() = %v; want one for STP and one for the uplink", p)
	}
}

func TestAnInterfaceIsJoined(t *testing.T) {
	newBridge(t)
	ip(t, "link set tap0 nomaster")
	if err := Join("br0", "tap0"); err != nil {
		t.Fatal(err)
	}
	if s := inspect(t, "br0"); len(s.Ports) != 2 {
		t.Errorf("ports after Join() = %+v", s.Ports)
	}
	if err := Join("br9", "tap0"); err == nil {
		t.Error("Join() of a bridge that does not exist = nil")
	}
}
