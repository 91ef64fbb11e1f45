//go:build knownbugs

package fake

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
)

// main1 and main2 as most substations have them: partners, on two servers.
func twoPartners(o *ClusterOptions) {
	o.Guests = []GuestOptions{FakeGuest(1, hostA), FakeGuest(2, hostB)}
	o.Guests[0].Group, o.Guests[1].Group = "bay-1", "bay-1"
}

func (c *fakeCluster) typedAt(host string, words ...string) (string, error) {
	out, err := c.Bed.Host(host).Exec(within(c.t), append([]string{c.Options().Binary, "--site", c.SiteFile()}, words...)...)
	return string(out), err
}

// With partners_may_share a failing disk moves main1 to its partner's server. Maintenance must be
// able to do the same. If it gets an order of its own for that, put it in here.
func TestE2EADrainOnTwoServersKeepsBothPartnersRunning(t *testing.T) {
	c := newFakeCluster(t, twoPartners)
	c.heardFrom(hostA, 1)
	c.heardFrom(hostB, 2)
	c.changeSiteFile(func(text string) string {
		return strings.Replace(text, "automation: {", "automation: {partners_may_share: true, ", 1)
	})
	if said, _ := c.typedAt(hostA, "drain", hostA, "--dry-run"); strings.Contains(said, "a partner of redundancy group bay-1 is there") {
		t.Error(said)
	}
}

// A monitor in the control centre has the exit status, and the events.
func TestE2EALostServerIsAnEventAndAnExitStatus(t *testing.T) {
	c := newFakeCluster(t)
	c.heardFrom(hostA, 1)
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
		t.Error("no event says that host-b was lost")
	}
	if said, err := c.typedAt(hostA, "status"); err == nil {
		t.Errorf("status ends with 0:\n%s", said)
	}
}

// prot2 runs and publishes nothing, as when its protection hangs or its kernel has panicked.
func partnerIsMute(o *ClusterOptions) {
	twoPartners(o)
	o.Guests[1].Settings.GoosePeriod = time.Minute
}

func (c *fakeCluster) superviseTheMutePartner() {
	c.t.Helper()
	c.heardFrom(hostA, 1)
	c.waitFor("runs", "prot2", func(g api.Guest) bool { return g.Owner != "" })
	c.changeSiteFile(func(text string) string {
		return text + fmt.Sprintf("    streams: [{goose: %s, max_time_ms: 100}]\n", FakeRef(2))
	})
	e2e.AwaitStream(c.t, c.Cluster, hostB, "prot2", "lost")
}

func TestE2EAProtectionThatFellSilentIsAWarningAndAnEvent(t *testing.T) {
	c := newFakeCluster(t, partnerIsMute)
	c.superviseTheMutePartner()
	time.Sleep(10 * time.Second)
	for _, verb := range []string{"status", "events"} {
		said, _ := c.typedAt(hostA, verb)
		told := false
		for line := range strings.Lines(said) {
			told = told || strings.Contains(line, "prot2") && (strings.Contains(line, FakeRef(2)) || strings.Contains(line, "silent") || strings.Contains(line, "not heard"))
		}
		if !told {
			t.Errorf("`bumpless %s` does not say that the GOOSE of prot2 is lost:\n%s", verb, said)
		}
	}
}

// `pause` is refused here. `stop` and `restart` leave the bay without protection just as well.
func TestE2ETheLastProtectionOfABayIsNotStoppedWithoutAWord(t *testing.T) {
	c := newFakeCluster(t, partnerIsMute)
	c.superviseTheMutePartner()
	for _, verb := range []string{"stop", "restart"} {
		if said, _ := c.typedAt(hostA, verb, "prot1", "--dry-run"); !strings.Contains(said, "prot2") {
			t.Errorf("`bumpless %s prot1` says nothing of the partner, which cannot trip: %s", verb, said)
		}
	}
}
