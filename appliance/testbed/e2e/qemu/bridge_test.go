package qemu

import (
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/testbed"
)

// The destination's bridge seems healthy, but all frames that leave through its port are lost.
func TestE2EMoveReportsFirstFrameOnStationBus(t *testing.T) {
	c := newTestCluster(t)
	lose := func(what string) {
		_, err := c.Bed.Host(hostB).Exec(within(t), "tc", "qdisc", what, "dev", "bus0", "root", "blackhole")
		must(t, err)
	}
	lose("replace")
	last := c.move(hostB)
	if last.Outcome != "moved" || last.FirstFrame == nil || last.FirstFrame.Received {
		t.Errorf("a move to a host that loses frames = %+v, first frame %+v; want moved, and no frame received",
			last, last.FirstFrame)
	}
	_, err := c.Wait(20*time.Second, "a warning", func(s api.Status) bool {
		return s.Host == hostB && strings.Contains(strings.Join(testbed.AlarmTexts(s), "\n"),
			"guest prot1 runs, but its frames do not reach the station bus")
	})
	must(t, err)
	lose("del")
	c.verified(hostB)
	last = c.move(hostA)
	if last.Outcome != "moved" || last.FirstFrame == nil || !last.FirstFrame.Received ||
		last.FirstFrame.AfterMs > int(testBudget.Milliseconds()) {
		t.Errorf("the move back = %+v, first frame %+v; want moved, and a frame within the budget",
			last, last.FirstFrame)
	}
}
