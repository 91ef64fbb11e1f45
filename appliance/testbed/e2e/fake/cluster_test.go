package fake

import (
	"fmt"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
)

// fakeCluster is a cluster with the product's default timing whose guests run on the fake QEMU.
// It starts in seconds, but its guests cannot move.
type fakeCluster struct {
	*Cluster
	t *testing.T
}

// newFakeCluster starts a cluster whose guest prot1 prefers host-a. It does not wait for the guest.
func newFakeCluster(t *testing.T, more ...func(*ClusterOptions)) *fakeCluster {
	t.Helper()
	o := ClusterOptions{
		QEMU:            e2e.Program(e2e.FakeQEMU),
		Kernel:          "/dev/null",
		Initrd:          "/dev/null",
		Hosts:           []string{hostA, hostB, WitnessHost},
		Timing:          ShippedTiming(),
		Policy:          "bumpless",
		MarginMs:        30,
		NoSampledValues: true,
		Guests:          []GuestOptions{FakeGuest(1, hostA)},
	}
	c := startCluster(t, o, more...)
	return &fakeCluster{c, t}
}

// awaitFrame waits for a new GOOSE frame of guest number from the given host.
func (c *fakeCluster) awaitFrame(host string, number int) Sighting {
	c.t.Helper()
	from := time.Now()
	s, err := c.Observer.Wait(FakeRef(number), time.Minute, func(s Sighting) bool {
		return s.At.After(from) && s.Source == host
	})
	if err != nil {
		c.t.Fatalf("no frame of guest %d from %s: %v%s", number, host, err, c.Logs())
	}
	return s
}

// undisturbed checks that, since from, the guest has not restarted, run twice or had a long blackout.
func (c *fakeCluster) undisturbed(number int, from time.Time) {
	c.t.Helper()
	now := time.Now()
	if _, err := c.Observer.Wait(FakeRef(number), e2e.Limit(time.Second), func(s Sighting) bool {
		return s.At.After(now)
	}); err != nil {
		c.t.Errorf("guest %d no longer runs: %v", number, err)
	}
	seen := c.Observer.Between(FakeRef(number), from, time.Now())
	boots := map[uint32]bool{}
	for _, s := range seen {
		boots[s.Report.BootID] = true
	}
	gap, at := seen.LargestGapUntil(time.Now(), time.Now())
	if n := seen.MaxInstances(); n != 1 || len(boots) != 1 || gap > e2e.Limit(time.Second) {
		c.t.Errorf("guest %d: %d instances at once, %d boots, blackout of %v at %v; want one uninterrupted instance",
			number, n, len(boots), gap, at.Sub(from))
	}
}

func TestE2EDefaultTimingFailsOverWithinBound(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	st, err := c.Wait(time.Minute, "a status", func(s api.Status) bool { return s.FailoverDelayS > 0 })
	must(t, err)
	cut := time.Now()
	must(t, c.Bed.PowerCut(hostA))
	took := c.awaitFrame(hostB, 1).At.Sub(cut)
	t.Logf("back after %v; failover delay %.1f s", took, st.FailoverDelayS)
	if bound := time.Duration(st.FailoverDelayS*float64(time.Second)) + e2e.Limit(5*time.Second); took > bound {
		t.Errorf("the guest was back after %v; the bound is %v", took, bound)
	}
	if n := c.Observer.Between(FakeRef(1), cut.Add(-5*time.Second), time.Now()).MaxInstances(); n != 1 {
		t.Errorf("%d instances ran at the same moment", n)
	}
}

func TestE2EDefaultTimingToleratesDaemonRestart(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	from := time.Now()
	for _, host := range []string{hostA, hostB, WitnessHost} {
		must(t, c.Bed.Host(host).KillDaemon(within(t)))
		must(t, c.StartDaemon(host))
		_, err := c.Wait(time.Minute, fmt.Sprintf("%s to know a leader", host), func(s api.Status) bool {
			return s.Host == host && s.Leader != ""
		})
		must(t, err)
		time.Sleep(ShippedTiming().Lease)
	}
	c.undisturbed(1, from)
}
