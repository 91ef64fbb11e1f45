package fake

import (
	"fmt"
	"math"
	"regexp"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
)

// changeTiming applies another timing, and waits until the watchdogs and the failover delay follow it.
func (c *fakeCluster) changeTiming(t Timing) {
	c.t.Helper()
	line := fmt.Sprintf(
		"timing: {lease_ms: %d, leader_lease_ms: %d, watchdog_timeout_ms: %d, reset_time_ms: %d, "+
			"election_ms: %d}",
		t.Lease.Milliseconds(), t.LeaderLease.Milliseconds(), t.Watchdog.Milliseconds(), t.Reset.Milliseconds(),
		t.Election.Milliseconds())
	c.changeSiteFile(func(text string) string {
		return regexp.MustCompile(`(?m)^timing: .*$`).ReplaceAllString(text, line)
	})
	delay := (t.Lease + t.LeaderLease + t.Watchdog + t.Reset).Seconds()
	_, err := c.Wait(2*time.Minute, fmt.Sprintf("a failover delay of %.0f s and watchdog timeouts of %v",
		delay, t.Watchdog), func(s api.Status) bool {
		return math.Abs(s.FailoverDelayS-delay) < 0.1 && c.Bed.WatchdogTimeout(hostA) == t.Watchdog &&
			c.Bed.WatchdogTimeout(hostB) == t.Watchdog
	})
	must(c.t, err)
}

func TestE2ETheTimingChangesWithoutDisturbingAGuest(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	from := time.Now()
	long := ShippedTiming()
	long.Lease, long.Watchdog, long.Election = 6*time.Second, 7*time.Second, 1500*time.Millisecond
	c.changeTiming(long)

	shortened := time.Now()
	c.changeTiming(ShippedTiming())
	if took, least := time.Since(shortened), long.Lease+long.LeaderLease+long.Watchdog+long.Reset; took < least {
		t.Errorf("the shorter failover delay was in force after %v; want at least the longer one, %v", took, least)
	}
	c.undisturbed(1, from)
	for _, host := range []string{hostA, hostB} {
		if n := c.Bed.WatchdogCuts(host); n != 0 {
			t.Errorf("the watchdog of %s reset it %d times; want never", host, n)
		}
	}

	must(t, c.Bed.PowerCut(hostA))
	c.awaitFrame(hostB, 1)
	if n := c.Observer.Between(FakeRef(1), from, time.Now()).MaxInstances(); n != 1 {
		t.Errorf("%d instances ran at the same moment; want 1", n)
	}
}
