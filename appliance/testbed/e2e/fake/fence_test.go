package fake

import (
	"context"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
	"bumpless/ha/replicated"
)

// fencedCluster starts a cluster whose servers have BMCs. It waits until the BMCs have been reachable for long enough
// that the hosts trust a BMC that reports "off".
func fencedCluster(t *testing.T, more ...func(*ClusterOptions)) *fakeCluster {
	t.Helper()
	c := newFakeCluster(t, append([]func(*ClusterOptions){func(o *ClusterOptions) { o.Fences = true }}, more...)...)
	c.awaitFrame(hostA, 1)
	c.fencesUsable()
	time.Sleep(sessionAge)
	return c
}

// sessionAge is how old a session with a BMC must be before its reading "off" counts. No request shows that age.
const sessionAge = 10 * time.Second

// fencesUsable waits until every daemon can read every BMC. That can take a minute, because a BMC has few sessions
// and keeps those of a crashed host open for that long.
func (c *fakeCluster) fencesUsable() {
	c.t.Helper()
	for end := time.Now().Add(2 * time.Minute); ; time.Sleep(200 * time.Millisecond) {
		bad := ""
		for _, host := range c.Options().Hosts {
			list, err := api.ListFences.Call(within(c.t), c.Client(host), api.Nothing{})
			if err != nil {
				bad += err.Error() + "\n" // the daemon may still be starting
			}
			for _, f := range list {
				if !f.Usable || !f.Matched {
					bad += host + " about the fence of " + f.Host + ": " + f.Reason + "\n"
				}
			}
		}
		if bad == "" {
			return
		}
		if time.Now().After(end) {
			c.t.Fatalf("fences are not usable:\n%s", bad)
		}
	}
}

// proved polls the events on the host named asked, until one states that the other given host has certainly stopped
// running guests. It returns when it saw that event, and the event's text.
func (c *fakeCluster) proved(asked, host string, after uint64) (time.Time, string) {
	c.t.Helper()
	for end := time.Now().Add(30 * time.Second); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		list, err := api.ListEvents.Call(within(c.t), c.Client(asked), api.EventsRequest{After: after})
		must(c.t, err)
		for _, e := range list {
			if strings.HasPrefix(e.Text, "host "+host+" proved stopped") {
				return time.Now(), e.Text
			}
		}
	}
	c.t.Fatalf("no event on %s reports that %s is stopped%s", asked, host, c.Logs())
	return time.Time{}, ""
}

func partnerOf(host string) string { return map[string]string{hostA: hostB, hostB: hostA}[host] }

// The guest's host loses power twice, to cover both a leader and a follower.
func TestE2EWithAFenceFailoverBeginsWithinTwoSeconds(t *testing.T) {
	c := fencedCluster(t)
	host := hostA
	for round := range 2 {
		if round > 0 {
			time.Sleep(sessionAge)
		}
		st, err := api.GetStatus.Call(within(t), c.Client(partnerOf(host)), api.Nothing{})
		must(t, err)
		cut := time.Now()
		must(t, c.Bed.PowerCut(host))
		begun, proof := c.proved(partnerOf(host), host, st.Index)
		back := c.awaitFrame(partnerOf(host), 1).At
		t.Logf("%s lost its power (leader: %v): the failover began after %v, the first frame came after %v; %s",
			host, st.Leader == host, begun.Sub(cut).Round(time.Millisecond), back.Sub(cut).Round(time.Millisecond),
			proof)
		if took := begun.Sub(cut); took > e2e.Limit(2*time.Second) ||
			!strings.Contains(proof, string(replicated.FencedOff)) {
			t.Errorf("the failover began after %v by %s; want a fence's proof within %v",
				took, proof, e2e.Limit(2*time.Second))
		}
		if n := c.Observer.Between(FakeRef(1), cut.Add(-time.Second), time.Now()).MaxInstances(); n != 1 {
			t.Errorf("%d instances ran at the same moment", n)
		}
		must(t, c.PowerOn(host))
		c.fencesUsable()
		host = partnerOf(host)
	}
}

// The server is dead but its BMC reports "on". So the cluster must wait for the full failover delay before it can be
// sure that the guest has stopped.
func TestE2EStuckBMCFallsBackToFailoverDelay(t *testing.T) {
	c := fencedCluster(t)
	st, err := api.GetStatus.Call(within(t), c.Client(hostB), api.Nothing{})
	must(t, err)
	c.BMC(hostA).Stick()
	cut := time.Now()
	must(t, c.Bed.PowerCut(hostA))
	begun, proof := c.proved(hostB, hostA, st.Index)
	t.Logf("the failover began after %v, %d requests to the BMC; %s",
		begun.Sub(cut).Round(time.Millisecond), c.BMC(hostA).PowerRequests(), proof)
	// When the power is cut, up to a third of the host's lease may have passed since its last renewal.
	if least := time.Duration(st.FailoverDelayS*1e9) - 2*ShippedTiming().Lease/3; begun.Sub(cut) < least ||
		!strings.Contains(proof, string(replicated.DelayElapsed)) {
		t.Errorf("the failover began after %v by %s; want the failover delay, at least %v",
			begun.Sub(cut), proof, least)
	}
	c.awaitFrame(hostB, 1)
}

// An isolated host kills its guest, is switched off through its BMC, and later rejoins without an operator's help.
func TestE2EAnIsolatedHostIsFencedAndComesBack(t *testing.T) {
	c := fencedCluster(t)
	from := time.Now()
	for _, lan := range []string{LANA, LANB} {
		must(t, c.Bed.Cut(hostA, lan))
	}
	back := c.awaitFrame(hostB, 1).At
	t.Logf("the guest's first frame from %s came after %v", hostB, back.Sub(from).Round(time.Millisecond))
	if limit := e2e.Limit(9 * time.Second); back.Sub(from) > limit {
		t.Errorf("the guest was back after %v; want %v at most", back.Sub(from), limit)
	}
	if n := c.Observer.Between(FakeRef(1), from, time.Now()).MaxInstances(); n != 1 {
		t.Errorf("%d instances ran at the same moment", n)
	}
	_, err := c.Wait(time.Minute, "host-a to have a lease again", func(s api.Status) bool {
		return s.Host == hostA && s.LeaseLeftS > 0
	})
	must(t, err)
}

// A guest with `failover: fenced` fails over only when its host is known to be off. Without a BMC, an operator must
// confirm that.
func TestE2EConfirmOffAllowsFailover(t *testing.T) {
	c := newFakeCluster(t, func(o *ClusterOptions) {
		o.EditSite = func(site string) string {
			return strings.Replace(site, "    budget_ms:", "    failover: fenced\n    budget_ms:", 1)
		}
	})
	c.awaitFrame(hostA, 1)
	confirm := func(host string, dryRun bool) error {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		_, err := api.ConfirmOff.Call(ctx, c.Client(host),
			api.HostRequest{Host: hostA, Reason: "unplugged", DryRun: dryRun})
		return err
	}
	time.Sleep(ShippedTiming().Lease)
	if err := confirm(hostB, false); err == nil || !strings.Contains(err.Error(), "refused") {
		t.Errorf("confirm-off of a host that runs = %v; want it refused", err)
	}
	must(t, c.Bed.PowerCut(hostA))
	cut := time.Now()
	time.Sleep(15 * time.Second) // the failover delay plus an election
	for _, s := range c.Observer.Between(FakeRef(1), cut, time.Now()) {
		if s.Source == hostB {
			t.Fatalf("the guest was started elsewhere without a proof, %v after the loss", s.At.Sub(cut))
		}
	}
	must(t, confirm(hostB, true))
	must(t, confirm(hostB, false))
	c.awaitFrame(hostB, 1)
}
