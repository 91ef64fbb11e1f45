//go:build knownbugs

// These tests check what an operator learns from the status of any single host.

package fake

import (
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
)

// allWarn fails the test for each host that has no alarm containing word by the end of the timeout.
func (c *fakeCluster) allWarn(word string, patience time.Duration, hosts ...string) {
	c.t.Helper()
	end := time.Now().Add(patience)
	for _, host := range hosts {
		for {
			s, err := api.GetStatus.Call(within(c.t), c.Client(host), api.Nothing{})
			must(c.t, err)
			if slices.ContainsFunc(AlarmTexts(s), func(w string) bool { return strings.Contains(w, word) }) {
				c.t.Logf("%s: %q", host, AlarmTexts(s))
				break
			}
			if time.Now().After(end) {
				c.t.Errorf("%s has no alarm about %q: alarms %q, notes %q", host, word, AlarmTexts(s), s.Notes)
				break
			}
			time.Sleep(time.Second)
		}
	}
}

// A server failed at night and came back. An operator who checks the status in the morning must still see that.
func TestE2EFailoverAlarmStaysUntilAcknowledged(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	must(t, c.Bed.PowerCut(hostA))
	c.awaitFrame(hostB, 1)
	must(t, c.PowerOn(hostA))
	_, err := c.Wait(time.Minute, "host-a back", func(s api.Status) bool { return s.Host == hostA && s.LeaseLeftS > 0 })
	must(t, err)
	time.Sleep(5 * time.Second)
	c.allWarn(guest1, 0, hostA, hostB, WitnessHost)
}

func TestE2EEveryHostKnowsThatAGuestIsCutOffTheBus(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	c.network(hostA, "link del "+BusBridge)
	c.allWarn(guest1, 15*time.Second, hostA, hostB, WitnessHost)
}
