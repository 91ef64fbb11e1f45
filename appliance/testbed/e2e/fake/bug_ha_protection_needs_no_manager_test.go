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

// Nobody may take main 1 or main 2 over, so that a reset proves nothing that anybody needs. The daemons
// are away as they are when the site file has a typing error.
func TestE2EDaemonsThatDoNotStartCostNoGuestThatRunsOn(t *testing.T) {
	c := newFakeCluster(t, onlyPartners)
	c.heardFrom(hostA, 1)
	c.heardFrom(hostB, 2)
	time.Sleep(3 * time.Second) // until the guests are marked
	from := time.Now()
	must(t, c.Bed.Host(hostA).KillDaemon(within(t)))
	must(t, c.Bed.Host(hostB).KillDaemon(within(t)))
	time.Sleep(10 * time.Second)
	c.undisturbed(1, from)
	c.undisturbed(2, from)
}

// host-a has main 1 and a lone guest, and is cut off. Its daemon is restarted in the grace.
func TestE2EARestartInTheGraceCostsOnlyTheGuestThatNeedsALease(t *testing.T) {
	c := newFakeCluster(t, partners)
	c.heardFrom(hostA, 1)
	c.heardFrom(hostA, 3)
	time.Sleep(3 * time.Second)
	from := time.Now()
	must(t, e2e.BothLANs(hostA, c.Bed.Stall))
	c.status(hostA, "its lease to end", func(s api.Status) bool { return s.LeaseLeftS <= 0 })
	time.Sleep(1300 * time.Millisecond)
	c.restart(hostA)
	time.Sleep(8 * time.Second)
	c.undisturbed(1, from)
}

// The substation was dark, and one server comes back. Its log says that main 1 is its own and that nobody
// may start it without a proof.
func TestE2EAfterABlackoutOneServerStartsItsOwnProtection(t *testing.T) {
	c := newFakeCluster(t, onlyPartners)
	c.heardFrom(hostA, 1)
	time.Sleep(3 * time.Second)
	for _, host := range c.Options().Hosts {
		must(t, c.Bed.PowerCut(host))
	}
	must(t, c.PowerOn(hostA))
	from := time.Now()
	if _, err := c.Observer.Wait(FakeRef(1), 30*time.Second, func(s Sighting) bool { return s.At.After(from) }); err != nil {
		t.Error("30 s after its server came back main 1 does not run")
	}
}
