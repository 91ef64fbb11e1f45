//go:build knownbugs

// These tests check what an operator learns from the status of any single host.

package fake

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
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

// Main 2 runs but publishes nothing, so the bay has only one protection left.
func TestE2EAProtectionGuestThatNeverPublishesIsAnAlarm(t *testing.T) {
	c := newFakeCluster(t, func(o *ClusterOptions) {
		o.Guests = []GuestOptions{FakeGuest(1, hostA), FakeGuest(2, hostB)}
		for i := range o.Guests {
			o.Guests[i].Group, o.Guests[i].Streams = "bay-1", true
		}
		o.Guests[1].Settings.GoosePeriod = time.Minute        // the fake QEMU sleeps this long before its first frame
		o.BeforeStart = func(c *Cluster, host string) error { // the configuration expects a frame every 100 ms
			if host != hostA {
				return nil
			}
			site, err := os.ReadFile(c.SiteFile())
			return errors.Join(err,
				os.WriteFile(c.SiteFile(), bytes.ReplaceAll(site, []byte("_ms: 60000"), []byte("_ms: 100")), 0o600))
		}
	})
	e2e.AwaitStream(t, c.Cluster, hostA, guest1, "on-time")
	_, err := c.Wait(time.Minute, "main 2 to run", func(s api.Status) bool {
		return len(s.Guests) == 2 && s.Guests[1].LocalState == "running"
	})
	must(t, err)
	t.Logf("`streams` reports: %+v", e2e.AwaitStream(t, c.Cluster, hostA, guest2, "lost"))
	c.allWarn(guest2, 20*time.Second, hostA, hostB, WitnessHost)
	e2e.AwaitStream(t, c.Cluster, hostA, guest2, "lost")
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
