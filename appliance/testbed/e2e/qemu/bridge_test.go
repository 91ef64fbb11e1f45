package qemu

import (
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/testbed"
)

// With real guests: the bridge looks good, and what leaves by its port is lost.
func TestE2EAMoveSaysWhetherTheStationBusHearsTheGuest(t *testing.T) {
	c := newTestCluster(t)
	lose := func(what string) {
		_, err := c.Bed.Host(hostB).Exec(within(t), "tc", "qdisc", what, "dev", "bus0", "root", "blackhole")
		must(t, err)
	}
	lose("replace")
	last := c.move(hostB)
	if last.Outcome != "moved" || last.FirstFrame == nil || last.FirstFrame.Received {
		t.Errorf("a move to where nobody hears the guest = %+v, heard %+v; want moved, and not heard", last, last.FirstFrame)
	}
	_, err := c.Wait(20*time.Second, "a warning", func(s api.Status) bool {
		return s.Host == hostB && strings.Contains(strings.Join(testbed.AlarmTexts(s), "\n"), "guest prot1 runs, but is not heard on the station bus")
	})
	must(t, err)
	lose("del")
	c.verified(hostB)
	last = c.move(hostA)
	if last.Outcome != "moved" || last.FirstFrame == nil || !last.FirstFrame.Received || last.FirstFrame.AfterMs > int(testBudget.Milliseconds()) {
		t.Errorf("the move back = %+v, heard %+v; want moved, and heard within the budget", last, last.FirstFrame)
	}
}
