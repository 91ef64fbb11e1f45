package bridge

import (
	"strings"
	"testing"
	"time"
)

// provide calls Provide until its error contains want, or is nil if want is "". Provide sees a change with a delay.
func provide(t *testing.T, name, port, want string) {
	t.Helper()
	for end := time.Now().Add(20 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		err := Provide(name, port)
		if err == nil && want == "" && inspect(t, name).hasPort(port) ||
			err != nil && want != "" && strings.Contains(err.Error(), want) {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("Provide(%s, %s) = %v; want %q", name, port, err, want)
		}
	}
}

func TestProvideCreatesAFaultlessBridgeAndRestoresIt(t *testing.T) {
	newBridge(t)
	for _, damage := range []string{"link del br0", "link set up0 nomaster down"} {
		ip(t, damage)
		provide(t, "br0", "up0", "")
		forwards(t, "up0")
		if got := inspect(t, "br0").Problems(); len(got) > 0 {
			t.Errorf("after %q, Problems() = %v; want none", damage, got)
		}
	}
}

func TestProvideLeavesPortsInUseAlone(t *testing.T) {
	newBridge(t)
	t.Cleanup(func() { ip(t, "link del br1") })
	ip(t, "address add 10.9.9.1/24 dev bus0")
	provide(t, "br1", "bus0", "has the address 10.9.9.1/24")
	provide(t, "br1", "up0", "belongs to another bridge")
	provide(t, "br1", "eth9", "has no port eth9")
	provide(t, "br0", "bus0", "could form a loop")
	if got := inspect(t, "br1").Ports; len(got) > 0 {
		t.Errorf("br1 has the ports %v; want none", got)
	}
}
