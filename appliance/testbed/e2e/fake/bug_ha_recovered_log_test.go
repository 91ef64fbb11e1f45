//go:build knownbugs

package fake

import (
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
)

// host-a is left alone and goes on by `init --recover`. The other two were really off. They are
// switched on again, with their former log, and reach each other a little before they reach host-a.
func TestE2EHostsThatReturnWithAReplacedLogLeaveOneCopy(t *testing.T) {
	c := newFakeCluster(t, func(o *ClusterOptions) { o.Guests = []GuestOptions{FakeGuest(1, hostB)} })
	c.heardFrom(hostB, 1)
	c.status(hostA, "three votes", func(s api.Status) bool { return votes(s) == 3 })
	time.Sleep(2 * time.Second)
	must(t, c.Bed.PowerCut(hostB))
	must(t, c.Bed.PowerCut(WitnessHost))
	time.Sleep(6 * time.Second)
	_, err := api.Recover.Call(within(t), c.Client(hostA), api.InitRequest{Absent: []string{hostB, WitnessHost}})
	must(t, err)
	c.heardFrom(hostA, 1)

	from := time.Now()
	must(t, e2e.BothLANs(hostA, c.Bed.Stall))
	must(t, c.PowerOn(hostB))
	must(t, c.PowerOn(WitnessHost))
	time.Sleep(8 * time.Second)
	must(t, e2e.BothLANs(hostA, c.Bed.Heal))
	time.Sleep(25 * time.Second)
	now := time.Now()
	if n := c.Observer.Between(FakeRef(1), from, now).CopiesMax(); n != 1 {
		t.Logf("%d copies ran while the hosts were apart", n)
	}
	if n := c.Observer.Between(FakeRef(1), now.Add(-2*time.Second), now).CopiesMax(); n != 1 {
		t.Errorf("%d copies run, 25 s after all hosts reach each other again; want one, by the recovered log", n)
	}
}
