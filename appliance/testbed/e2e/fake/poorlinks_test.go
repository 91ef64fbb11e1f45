package fake

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"bumpless/appliance/testbed/e2e"
)

// The faults in this file hit both LANs at once.

// flapCables unplugs both cables of a host and plugs them in again, every 300 ms.
func (c *pathCluster) flapCables(host string, total time.Duration) {
	for end := time.Now().Add(total); time.Now().Before(end); {
		must(c.t, e2e.BothLANs(host, c.Bed.Cut))
		time.Sleep(300 * time.Millisecond)
		must(c.t, e2e.BothLANs(host, c.Bed.Heal))
		time.Sleep(300 * time.Millisecond)
	}
}

// loseThirtyPercent makes every host drop 30% of the packets from the other hosts.
func (c *pathCluster) loseThirtyPercent(total time.Duration) {
	for _, host := range c.Options().Hosts {
		c.shell(host, "nft 'add table ip t; add chain ip t in { type filter hook input priority 0; }; "+
			"add rule ip t in ip saddr 10.77.0.0/16 numgen random mod 100 < 30 drop'")
	}
	time.Sleep(total)
}

// outages separates all hosts six times for 3.5 s. The pauses differ, so that the outages begin at different moments
// between two lease requests.
func (c *pathCluster) outages(separate func(host, lan string) error) {
	all := func(do func(host, lan string) error) {
		for _, host := range []string{c.leader, c.server, c.third} {
			must(c.t, e2e.BothLANs(host, do))
		}
	}
	for i := range 6 {
		end := time.Now().Add(3500 * time.Millisecond)
		all(separate)
		time.Sleep(time.Until(end))
		all(c.Bed.Heal)
		time.Sleep(2*time.Second + time.Duration(i)*200*time.Millisecond)
	}
}

// elections returns how often a host has become the leader.
func (c *pathCluster) elections() (n int) {
	for _, host := range c.Options().Hosts {
		log, err := os.ReadFile(filepath.Join(c.Options().Dir, host, "daemon.log"))
		must(c.t, err)
		n += bytes.Count(log, []byte("leads=true"))
	}
	if n == 0 {
		c.t.Fatal("the logs show no election, not even the first")
	}
	return n
}

func TestE2ENoGuestIsStoppedByLossOnBothLANs(t *testing.T) {
	noGuestStops(t, func(c *pathCluster) { c.loseThirtyPercent(faultDuration) })
}

func TestSpeedNoGuestIsStoppedByFlappingCables(t *testing.T) {
	noGuestStops(t, func(c *pathCluster) {
		c.flapCables(c.server, 20*time.Second)
		c.flapCables(c.leader, 20*time.Second)
	})
}

func TestSpeedLossOnBothLANsCausesNoElection(t *testing.T) {
	noGuestStops(t, func(c *pathCluster) {
		before := c.elections()
		c.loseThirtyPercent(40 * time.Second)
		if n := c.elections() - before; n != 0 {
			t.Errorf("%d elections; want none", n)
		}
	})
}

func TestSpeedNoGuestIsStoppedByRepeatedOutages(t *testing.T) {
	noGuestStops(t, func(c *pathCluster) { c.outages(c.Bed.Stall) })
}

func TestSpeedNoGuestIsStoppedByRepeatedLossOfCarrier(t *testing.T) {
	noGuestStops(t, func(c *pathCluster) { c.outages(c.Bed.Cut) })
}
