package testbed

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"bumpless/appliance/api"
)

// standinQEMU is the stand-in for QEMU, built once for all tests.
var standinQEMU = sync.OnceValues(func() (string, error) { return buildOnce("qemu-standin", "./standin") })

// standinCluster has the times that a site file has by default, and guests that
// are stand-ins for QEMU: it is up in seconds, and no guest of it can move.
type standinCluster struct {
	*Cluster
	t *testing.T
}

// newStandinCluster makes one whose guest prot1 prefers host-a. Nothing is waited for.
func newStandinCluster(t *testing.T, more ...func(*ClusterOptions)) *standinCluster {
	t.Helper()
	belongsTo(t, standIns)
	return startStandins(t, more...)
}

func startStandins(t *testing.T, more ...func(*ClusterOptions)) *standinCluster {
	t.Helper()
	qemu, err := standinQEMU()
	if err != nil {
		t.Fatal(err, qemu)
	}
	o := ClusterOptions{QEMU: qemu, Kernel: "/dev/null", Initrd: "/dev/null",
		Hosts: []string{hostA, hostB, WitnessHost}, Timing: ShippedTiming(), Policy: "bumpless", MarginMs: 30,
		Guests: []GuestOptions{StandinGuest(1, hostA)}}
	c := startCluster(t, o, more...)
	return &standinCluster{c, t}
}

// heardFrom waits until the guest is heard from that host, from now on.
func (c *standinCluster) heardFrom(host string, number int) Sighting {
	c.t.Helper()
	from := time.Now()
	s, err := c.Observer.Wait(StandinRef(number), time.Minute, func(s Sighting) bool { return s.At.After(from) && s.Source == host })
	if err != nil {
		c.t.Fatalf("guest %d is not heard from %s: %v%s", number, host, err, c.logs())
	}
	return s
}

// undisturbed checks that since that moment the guest was never started anew, never
// ran twice and was never silent for long.
func (c *standinCluster) undisturbed(number int, from time.Time) {
	c.t.Helper()
	seen := c.Observer.Between(StandinRef(number), from, time.Now())
	boots := map[uint32]bool{}
	for _, s := range seen {
		boots[s.Report.BootID] = true
	}
	gap, at := seen.LargestGapUntil(time.Now(), time.Now())
	if n := seen.CopiesMax(); n != 1 || len(boots) != 1 || gap > time.Second {
		c.t.Errorf("guest %d: %d copies at one moment, %d boots, silent for %v from %v on; want one copy that runs on", number, n, len(boots), gap, at.Sub(from))
	}
}

func TestE2EWithTheShippedTimesADeadHostsGuestIsBackWithinTheBound(t *testing.T) {
	c := newStandinCluster(t)
	c.heardFrom(hostA, 1)
	st, err := c.Wait(time.Minute, "a status", func(s api.Status) bool { return s.FailoverDelayS > 0 })
	must(t, err)
	cut := time.Now()
	must(t, c.Bed.PowerCut(hostA))
	took := c.heardFrom(hostB, 1).At.Sub(cut)
	t.Logf("back after %v; waiting period %.1f s", took, st.FailoverDelayS)
	if bound := time.Duration(st.FailoverDelayS*float64(time.Second)) + 5*time.Second; took > bound {
		t.Errorf("the guest was back after %v; the bound is %v", took, bound)
	}
	if n := c.Observer.Between(StandinRef(1), cut.Add(-5*time.Second), time.Now()).CopiesMax(); n != 1 {
		t.Errorf("%d copies ran at the same moment", n)
	}
}

func TestE2EWithTheShippedTimesARestartOfADaemonCostsNoGuest(t *testing.T) {
	c := newStandinCluster(t)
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
