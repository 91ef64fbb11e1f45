//go:build knownbugs

package fake

import (
	"testing"
	"time"

	. "bumpless/appliance/testbed"
)

func onlyPartners(o *ClusterOptions) { partners(o); o.Guests = o.Guests[:2] }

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
