//go:build knownbugs

package fake

import (
	"context"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
)

// twoPartners configures the usual substation layout: main 1 and main 2 as partners on two servers.
func twoPartners(o *ClusterOptions) {
	o.Guests = []GuestOptions{FakeGuest(1, hostA), FakeGuest(2, hostB)}
	o.Guests[0].Group, o.Guests[1].Group = "bay-1", "bay-1"
}

func (c *fakeCluster) runAt(host string, words ...string) (string, error) {
	out, err := c.Bed.Host(host).Exec(within(c.t),
		append([]string{c.Options().Binary, "--site", c.SiteFile()}, words...)...)
	return string(out), err
}

// With partners_may_share, a failing disk moves main 1 to its partner's server. A drain for maintenance must be able
// to do the same. If that gets its own command or flag, use it here.
func TestE2EADrainOnTwoServersKeepsBothPartnersRunning(t *testing.T) {
	c := newFakeCluster(t, twoPartners)
	c.awaitFrame(hostA, 1)
	c.awaitFrame(hostB, 2)
	c.changeSiteFile(func(text string) string {
		return strings.Replace(text, "automation: {", "automation: {partners_may_share: true, ", 1)
	})
	if output, _ := c.runAt(hostA, "drain", hostA, "--dry-run"); strings.Contains(output,
		"runs on the only other server") {
		t.Error(output)
	}
}

// Monitoring in the control centre sees only the exit status and the events.
func TestE2EALostServerIsAnEventAndAnExitStatus(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	events := func() (n int) {
		list, err := api.ListEvents.Call(context.Background(), c.Client(hostA), api.EventsRequest{})
		must(t, err)
		for _, e := range list {
			if e.Host == hostB {
				n++
			}
		}
		return n
	}
	time.Sleep(5 * time.Second) // all hosts have reported their health
	before := events()
	must(t, c.Bed.PowerCut(hostB))
	time.Sleep(15 * time.Second)
	if events() == before {
		t.Error("no event reports that host-b was lost")
	}
	if output, err := c.runAt(hostA, "status"); err == nil {
		t.Errorf("status exits with 0:\n%s", output)
	}
}
