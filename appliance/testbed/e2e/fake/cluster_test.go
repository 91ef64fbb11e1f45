package fake

import (
	"fmt"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
)

// fakeCluster has the times that a site file has by default, and guests that
// run on the fake QEMU: it is up in seconds, and no guest of it can move.
type fakeCluster struct {
	*Cluster
	t *testing.T
}

// newFakeCluster starts a cluster whose guest prot1 prefers host-a. It does not wait for the guest.
func newFakeCluster(t *testing.T, more ...func(*ClusterOptions)) *fakeCluster {
	t.Helper()
	o := ClusterOptions{QEMU: e2e.Program(e2e.FakeQEMU), Kernel: "/dev/null", Initrd: "/dev/null",
		Hosts: []string{hostA, hostB, WitnessHost}, Timing: ShippedTiming(), Policy: "bumpless", MarginMs: 30, NoSampledValues: true,
		Guests: []GuestOptions{FakeGuest(1, hostA)}}
	c := startCluster(t, o, more...)
	return &fakeCluster{c, t}
}

// heardFrom waits until the guest is heard from that host, from now on.
func (c *fakeCluster) heardFrom(host string, number int) Sighting {
	c.t.Helper()
	from := time.Now()
	s, err := c.Observer.Wait(FakeRef(number), time.Minute, func(s Sighting) bool { return s.At.After(from) && s.Source == host })
	if err != nil {
		c.t.Fatalf("guest %d is not heard from %s: %v%s", number, host, err, c.Logs())
	}
	return s
}

// undisturbed checks that since that moment the guest was never started anew, never
// ran twice and was never silent for long.
func (c *fakeCluster) undisturbed(number int, from time.Time) {
	c.t.Helper()
	now := time.Now()
	if _, err := c.Observer.Wait(FakeRef(number), e2e.Limit(time.Second), func(s Sighting) bool { return s.At.After(now) }); err != nil {
		c.t.Errorf("guest %d no longer runs: %v", number, err)
	}
	seen := c.Observer.Between(FakeRef(number), from, time.Now())
	boots := map[uint32]bool{}
	for _, s := range seen {
		boots[s.Report.BootID] = true
	}
	gap, at := seen.LargestGapUntil(time.Now(), time.Now())
	if n := seen.CopiesMax(); n != 1 || len(boots) != 1 || gap > e2e.Limit(time.Second) {
		c.t.Errorf("guest %d: %d copies at one moment, %d boots, silent for %v from %v on; want one copy that runs on", number, n, len(boots), gap, at.Sub(from))
	}
}

func TestE2EWithTheShippedTimesADeadHostsGuestIsBackWithinTheBound(t *testing.T) {
	c := newFakeCluster(t)
	c.heardFrom(hostA, 1)
	st, err := c.Wait(time.Minute, "a status", func(s api.Status) bool { return s.FailoverDelayS > 0 })
	must(t, err)
	cut := time.Now()
	must(t, c.Bed.PowerCut(hostA))
	took := c.heardFrom(hostB, 1).At.Sub(cut)
	t.Logf("back after %v; waiting period %.1f s", took, st.FailoverDelayS)
	if bound := time.Duration(st.FailoverDelayS*float64(time.Second)) + e2e.Limit(5*time.Second); took > bound {
		t.Errorf("the guest was back after %v; the bound is %v", took, bound)
	}
	if n := c.Observer.Between(FakeRef(1), cut.Add(-5*time.Second), time.Now()).CopiesMax(); n != 1 {
		t.Errorf("%d copies ran at the same moment", n)
	}
}

func TestE2EWithTheShippedTimesARestartOfADaemonCostsNoGuest(t *testing.T) {
	c := newFakeCluster(t)
	c.heardFrom(hostA, 1)
	from := time.Now()
	for _, host := range []string{hostA, hostB, WitnessHost} {
		must(t, c.Bed.Host(host).KillDaemon(within(t)))
		must(t, c.StartDaemon(host))
		_, err := c.Wait(time.Minute, fmt.Sprintf("%s to know a leader", host), func(s api.Status) bool { return s.Host == host && s.Leader != "" })
		must(t, err)
		time.Sleep(ShippedTiming().Lease)
	}
	c.undisturbed(1, from)
}
