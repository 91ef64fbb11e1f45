//go:build knownbugs

package fake

import (
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
)

// host-a continues alone with `init --recover` while the other two hosts are off. They then boot with their old
// Raft log, and reach each other shortly before they reach host-a.
func TestE2EHostsThatReturnWithAReplacedLogLeaveOneCopy(t *testing.T) {
	c := newFakeCluster(t, func(o *ClusterOptions) { o.Guests = []GuestOptions{FakeGuest(1, hostB)} })
	c.awaitFrame(hostB, 1)
	c.status(hostA, "three votes", func(s api.Status) bool { return votes(s) == 3 })
	time.Sleep(2 * time.Second)
	must(t, c.Bed.PowerCut(hostB))
	must(t, c.Bed.PowerCut(WitnessHost))
	time.Sleep(6 * time.Second)
	_, err := api.Recover.Call(within(t), c.Client(hostA), api.InitRequest{Absent: []string{hostB, WitnessHost}})
	must(t, err)
	c.awaitFrame(hostA, 1)

	from := time.Now()
	must(t, e2e.BothLANs(hostA, c.Bed.Stall))
	must(t, c.PowerOn(hostB))
	must(t, c.PowerOn(WitnessHost))
	time.Sleep(8 * time.Second)
	must(t, e2e.BothLANs(hostA, c.Bed.Heal))
	time.Sleep(25 * time.Second)
	now := time.Now()
	if n := c.Observer.Between(FakeRef(1), from, now).MaxInstances(); n != 1 {
		t.Logf("%d instances ran while the hosts were apart", n)
	}
	if n := c.Observer.Between(FakeRef(1), now.Add(-2*time.Second), now).MaxInstances(); n != 1 {
		t.Errorf("%d instances run 25 s after all hosts reconnected; want 1, as in the recovered Raft log", n)
	}
}
