//go:build knownbugs

package fake

import (
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
)

// The manual promises that a replaced machine raises an alarm, gets no lease and runs nothing if it is switched on.
func TestE2EAMachineThatWasGivenUpGetsNoLeaseAndNoGuest(t *testing.T) {
	c := newFakeCluster(t, func(o *ClusterOptions) { o.Guests = []GuestOptions{FakeGuest(1, hostB)} })
	c.awaitFrame(hostB, 1)
	time.Sleep(2 * time.Second)
	must(t, e2e.BothLANs(hostB, c.Bed.Stall))
	c.awaitFrame(hostA, 1)
	_, err := api.ReplaceHost.Call(within(t), c.Client(hostA), api.MemberRequest{Host: hostB})
	must(t, err)
	must(t, e2e.BothLANs(hostB, c.Bed.Heal))
	time.Sleep(10 * time.Second)
	if s := c.status(hostB, "an alarm that it was replaced", warned("this machine was retired")); s.LeaseLeftS > 0 {
		t.Errorf("the machine that was given up has a lease for %.1f s", s.LeaseLeftS)
	}
	c.power("prot1", api.StopGuest)
	c.waitFor("is off", "prot1", func(g api.Guest) bool { return len(g.MayRun) == 0 })
	c.power("prot1", api.StartGuest)
	from := time.Now()
	if _, err := c.Observer.Wait(FakeRef(1), 25*time.Second, func(s Sighting) bool {
		return s.At.After(from)
	}); err != nil {
		t.Errorf("25 s after `start` the guest does not run; its owner is %q",
			c.waitFor("is known", "prot1", func(api.Guest) bool { return true }).Owner)
	}
}
