package fake

import (
	"fmt"
	"testing"
	"time"

	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
)

// stallAll disconnects every host from both LANs, as a restart of both switches does.
func (c *fakeCluster) stallAll() {
	c.t.Helper()
	for _, host := range c.Options().Hosts {
		for _, lan := range []string{LANA, LANB} {
			must(c.t, c.Bed.Stall(host, lan))
		}
	}
}

func (c *fakeCluster) healAll() {
	c.t.Helper()
	for _, host := range c.Options().Hosts {
		for _, lan := range []string{LANA, LANB} {
			must(c.t, c.Bed.Heal(host, lan))
		}
	}
}

// partners configures two guests as a redundancy group, one on each of the two servers, so neither can fail over. It
// adds a third guest that is in no group.
func partners(o *ClusterOptions) {
	main1, main2 := FakeGuest(1, hostA), FakeGuest(2, hostB)
	main1.Group, main2.Group = "main", "main"
	o.Guests = []GuestOptions{main1, main2, FakeGuest(3, hostA)}
}

func TestE2EProtectionSurvivesRestartOfBothSwitches(t *testing.T) {
	c := newFakeCluster(t, partners)
	c.awaitFrame(hostA, 1)
	c.awaitFrame(hostB, 2)
	c.awaitFrame(hostA, 3)
	c.awaitMarked(hostA)
	c.awaitMarked(hostB)
	from := time.Now()
	outages := []time.Duration{1500 * time.Millisecond}
	if e2e.SpeedChecks { // after this outage the lease is renewed only just in time
		outages = append(outages, 2500*time.Millisecond)
	}
	for _, outage := range outages {
		c.stallAll()
		time.Sleep(outage)
		c.healAll()
		time.Sleep(2 * ShippedTiming().Lease)
		for number := range 3 { // including guest 3, which runs only while its host has a lease
			c.undisturbed(number+1, from)
		}
	}
	c.stallAll()
	time.Sleep(40 * time.Second)
	c.healAll()
	c.awaitFrame(hostA, 3) // back on its own host
	c.undisturbed(1, from)
	c.undisturbed(2, from)
	for _, host := range []string{hostA, hostB} {
		if n := c.Bed.WatchdogCuts(host); n != 0 {
			t.Errorf("the watchdog of %s reset it %d times; want never", host, n)
		}
	}
}

// With both LANs down, the hosts can still renew their leases over the station bus. So even a guest that runs only
// under a lease keeps running.
func TestE2EWhenBothSwitchesAreDownTheStationBusCarriesLeases(t *testing.T) {
	c := newFakeCluster(t, partners, func(o *ClusterOptions) { o.BusAddresses = true })
	c.awaitFrame(hostA, 1)
	c.awaitFrame(hostA, 3)
	from, before := time.Now(), c.busBytes(hostA)
	const outage = 20 * time.Second
	c.stallAll()
	time.Sleep(outage)
	t.Logf("host-a sent %.0f kbit/s over the station bus, its guests' GOOSE included",
		8*float64(c.busBytes(hostA)-before)/outage.Seconds()/1000)
	c.healAll()
	for number := range 3 {
		c.undisturbed(number+1, from)
	}
}

// busBytes returns how many bytes a host has sent over the station bus.
func (c *fakeCluster) busBytes(host string) (n int64) {
	c.t.Helper()
	_, err := fmt.Sscan(c.shell(host, "awk '$1 == \"bus0:\" {print $10}' /proc/net/dev"), &n)
	must(c.t, err)
	return n
}

func TestE2EProtectionSurvivesLossOfAllOtherHosts(t *testing.T) {
	c := newFakeCluster(t, partners)
	c.awaitFrame(hostA, 1)
	c.awaitFrame(hostB, 2)
	c.awaitMarked(hostA)
	c.awaitMarked(hostB)
	from := time.Now()
	must(t, c.Bed.PowerCut(WitnessHost))
	must(t, c.Bed.PowerCut(hostB))
	time.Sleep(15 * time.Second)
	must(t, c.Bed.Host(hostA).KillDaemon(within(t)))
	must(t, c.StartDaemon(hostA)) // the new daemon cannot reach any other host
	time.Sleep(10 * time.Second)
	c.undisturbed(1, from)
	must(t, c.PowerOn(hostB))
	c.awaitFrame(hostB, 2)
	c.undisturbed(1, from)
}
