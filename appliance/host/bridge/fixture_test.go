package bridge

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jsimonetti/rtnetlink/v2/driver"
)

// ip runs the ip command, once for each line.
func ip(t *testing.T, commands string) {
	t.Helper()
	for command := range strings.SplitSeq(commands, "\n") {
		if out, err := exec.Command("ip", strings.Fields(command)...).CombinedOutput(); err != nil {
			t.Fatalf("ip %s: %v: %s", command, err, out)
		}
	}
}

// newBridge creates the bridge br0 with the uplink up0, whose veth peer is bus0, and the guest tap tap0.
func newBridge(t *testing.T) {
	t.Helper()
	t.Cleanup(func() {
		for _, name := range []string{"br0", "up0", "tap0"} {
			_ = exec.Command("ip", "link", "del", name).Run() // a test may have deleted it
		}
	})
	ip(t, `link add br0 type bridge stp_state 0 forward_delay 0 group_fwd_mask 0x4000
		link set br0 up
		link add up0 type veth peer name bus0
		link set up0 master br0 up
		link set bus0 up
		tuntap add tap0 mode tap
		link set tap0 master br0 up`)
	forwards(t, "up0")
}

// forwards waits until the port is forwarding. The kernel processes carrier changes only once a second.
func forwards(t *testing.T, port string) {
	t.Helper()
	for end := time.Now().Add(5 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		s := inspect(t, "br0")
		if slices.ContainsFunc(s.Ports,
			func(p Port) bool { return p.Name == port && p.State == driver.BridgePortStateForwarding }) {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("port %s does not forward: %+v", port, s)
		}
	}
}
