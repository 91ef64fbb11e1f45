//go:build knownbugs

package fake

import (
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
)

func onlyPartners(o *ClusterOptions) { partners(o); o.Guests = o.Guests[:2] }

// Main 1 and main 2 can never fail over, so a watchdog reset of their hosts gains nothing.
// The daemons stay down, as they would after a typing error in the configuration.
func TestE2EDaemonsThatDoNotStartCostNoGuestThatRunsOn(t *testing.T) {
	c := newFakeCluster(t, onlyPartners)
	c.awaitFrame(hostA, 1)
	c.awaitFrame(hostB, 2)
	time.Sleep(3 * time.Second) // until the guests are marked to keep running in isolation
	from := time.Now()
	must(t, c.Bed.Host(hostA).KillDaemon(within(t)))
	must(t, c.Bed.Host(hostB).KillDaemon(within(t)))
	time.Sleep(10 * time.Second)
	c.undisturbed(1, from)
	c.undisturbed(2, from)
}

// host-a runs main 1 and a guest without a partner, and is isolated. Its daemon restarts just after the lease expires.
func TestE2EARestartInTheGraceCostsOnlyTheGuestThatNeedsALease(t *testing.T) {
	c := newFakeCluster(t, partners)
	c.awaitFrame(hostA, 1)
	c.awaitFrame(hostA, 3)
	time.Sleep(3 * time.Second)
	from := time.Now()
	must(t, e2e.BothLANs(hostA, c.Bed.Stall))
	c.status(hostA, "its lease to end", func(s api.Status) bool { return s.LeaseLeftS <= 0 })
	time.Sleep(1300 * time.Millisecond)
	c.restart(hostA)
	time.Sleep(8 * time.Second)
	c.undisturbed(1, from)
}

// After a total power failure only one server returns. Its cluster state assigns main 1 to it, and no other host may
// start main 1 without proof that this server is off.
func TestE2EAfterABlackoutOneServerStartsItsOwnProtection(t *testing.T) {
	c := newFakeCluster(t, onlyPartners)
	c.awaitFrame(hostA, 1)
	time.Sleep(3 * time.Second)
	for _, host := range c.Options().Hosts {
		must(t, c.Bed.PowerCut(host))
	}
	must(t, c.PowerOn(hostA))
	from := time.Now()
	if _, err := c.Observer.Wait(FakeRef(1), 30*time.Second, func(s Sighting) bool {
		return s.At.After(from)
	}); err != nil {
		t.Error("30 s after its server came back main 1 does not run")
	}
}
