//go:build knownbugs

package fake

import (
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
)

// The name of the user who stopped a guest is recorded only in a ring buffer of 512 events.
func TestE2EAnOperatorCannotWipeOutWhoStoppedAGuest(t *testing.T) {
	c := newFakeCluster(t)
	c.settled()
	c.plugInLaptop(LANA)
	c.issue("olga", api.Operator)
	olga := c.as("olga", hostA)
	_, err := api.StopGuest.Call(within(t), olga, api.PowerRequest{Guest: "prot1"})
	must(t, err)
	time.Sleep(2 * time.Second)
	t.Logf("before: %q", c.trail("olga"))
	from := time.Now()
	for range 256 {
		_, err = api.Drain.Call(within(t), olga, api.HostRequest{Host: hostB})
		must(t, err)
		_, err = api.Resume.Call(within(t), olga, api.HostRequest{Host: hostB})
		must(t, err)
	}
	if len(c.trail("olga OPERATOR: guest prot1"))+len(c.trail("stop of guest prot1 requested")) == 0 {
		t.Errorf("after %v of no-op requests, no log or event names the user who stopped the guest",
			time.Since(from).Round(time.Second))
	}
}
