//go:build knownbugs

// The tests in this file do not trigger their bug on every run. Run them with -count 3.

package fake

import (
	"testing"
	"time"

	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
)

func TestE2ECablesThatComeAndGoEvery300msCostNoGuest(t *testing.T) {
	c := newFakeCluster(t, func(o *ClusterOptions) { o.Guests = []GuestOptions{FakeGuest(1, hostB)} })
	c.awaitFrame(hostB, 1)
	time.Sleep(2 * time.Second)
	from := time.Now()
	for time.Since(from) < 20*time.Second {
		must(t, e2e.BothLANs(hostB, c.Bed.Cut))
		time.Sleep(300 * time.Millisecond)
		must(t, e2e.BothLANs(hostB, c.Bed.Heal))
		time.Sleep(300 * time.Millisecond)
	}
	c.undisturbed(1, from)
}

func TestE2EBothLANsLoseThirtyOfAHundredFramesAndCostNoGuest(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	time.Sleep(2 * time.Second)
	from := time.Now()
	for _, host := range c.Options().Hosts {
		c.shell(host,
			"nft 'add table ip t; add chain ip t in { type filter hook input priority 0; }; "+
				"add rule ip t in ip saddr 10.77.0.0/16 numgen random mod 100 < 30 drop'")
	}
	time.Sleep(40 * time.Second)
	c.undisturbed(1, from)
}
