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

// fencedCluster waits until every host has found every fence usable, for long enough that
// the BMCs' "off" is believed.
func fencedCluster(t *testing.T, more ...func(*ClusterOptions)) *fakeCluster {
	t.Helper()
	c := newFakeCluster(t, append([]func(*ClusterOptions){func(o *ClusterOptions) { o.Fences = true }}, more...)...)
	c.heardFrom(hostA, 1)
	c.fencesUsable()
	return c
}

// fencesUsable waits until every daemon can read every BMC. Those have few sessions, and keep the
// ones of a host that lost its power for a minute.
func (c *fakeCluster) fencesUsable() {
	c.t.Helper()
	for end := time.Now().Add(2 * time.Minute); ; time.Sleep(200 * time.Millisecond) {
		bad := ""
		for _, host := range c.Options().Hosts {
			list, err := api.ListFences.Call(within(c.t), c.Client(host), api.Nothing{})
			if err != nil {
				bad += err.Error() + "\n" // it has just been started
			}
			for _, f := range list {
				if !f.Usable {
					bad += host + " says of " + f.Host + ": " + f.Reason + "\n"
				}
			}
		}
		if bad == "" {
			time.Sleep(10 * time.Second)
			return
		}
		if time.Now().After(end) {
			c.t.Fatalf("fences are not usable:\n%s", bad)
		}
	}
}

// proved waits until a host's log says that the other one is proved stopped, and gives
// the moment and the proof.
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
	c.t.Fatalf("%s does not say that %s is stopped%s", asked, host, c.Logs())
	return time.Time{}, ""
}

func partnerOf(host string) string { return map[string]string{hostA: hostB, hostB: hostA}[host] }

// The guest's host loses its power again and again: as the leader, and as another one.
func TestE2EWithAFenceATakeoverBeginsWithinTwoSeconds(t *testing.T) {
	c := fencedCluster(t)
	host := hostA
	for range 2 {
		st, err := api.GetStatus.Call(within(t), c.Client(partnerOf(host)), api.Nothing{})
		must(t, err)
		cut := time.Now()
		must(t, c.Bed.PowerCut(host))
		begun, proof := c.proved(partnerOf(host), host, st.Index)
		back := c.heardFrom(partnerOf(host), 1).At
		t.Logf("%s lost its power (leader: %v): the takeover began after %v, the guest was heard after %v; %s",
			host, st.Leader == host, begun.Sub(cut).Round(time.Millisecond), back.Sub(cut).Round(time.Millisecond), proof)
		if took := begun.Sub(cut); took > e2e.Limit(2*time.Second) || !strings.Contains(proof, string(replicated.FencedOff)) {
			t.Errorf("the takeover began after %v by %s; want a fence's proof within %v", took, proof, e2e.Limit(2*time.Second))
		}
		if n := c.Observer.Between(FakeRef(1), cut.Add(-time.Second), time.Now()).CopiesMax(); n != 1 {
			t.Errorf("%d copies ran at the same moment", n)
		}
		must(t, c.PowerOn(host))
		c.fencesUsable()
		host = partnerOf(host)
	}
}

// The server is dead, and its BMC says that it is on: only the waiting period proves it.
func TestE2EABMCThatLiesStartsNoGuest(t *testing.T) {
	c := fencedCluster(t)
	st, err := api.GetStatus.Call(within(t), c.Client(hostB), api.Nothing{})
	must(t, err)
	c.BMC(hostA).Stick()
	cut := time.Now()
	must(t, c.Bed.PowerCut(hostA))
	begun, proof := c.proved(hostB, hostA, st.Index)
	t.Logf("the takeover began after %v, %d orders to the BMC; %s", begun.Sub(cut).Round(time.Millisecond), c.BMC(hostA).PowerRequests(), proof)
	// The last lease may have been granted up to a third of a lease before the cut.
	if least := time.Duration(st.FailoverDelayS*1e9) - 2*ShippedTiming().Lease/3; begun.Sub(cut) < least || !strings.Contains(proof, string(replicated.DelayElapsed)) {
		t.Errorf("the takeover began after %v by %s; want the waiting period, %v at least", begun.Sub(cut), proof, least)
	}
	c.heardFrom(hostB, 1)
}

// A host that is cut off kills its guest, is switched off, and comes back by itself.
func TestE2EAnIsolatedHostIsFencedAndComesBack(t *testing.T) {
	c := fencedCluster(t)
	from := time.Now()
	for _, lan := range []string{LANA, LANB} {
		must(t, c.Bed.Cut(hostA, lan))
	}
	back := c.heardFrom(hostB, 1).At
	t.Logf("the guest was heard from %s after %v", hostB, back.Sub(from).Round(time.Millisecond))
	if limit := e2e.Limit(9 * time.Second); back.Sub(from) > limit {
		t.Errorf("the guest was back after %v; want %v at most", back.Sub(from), limit)
	}
	if n := c.Observer.Between(FakeRef(1), from, time.Now()).CopiesMax(); n != 1 {
		t.Errorf("%d copies ran at the same moment", n)
	}
	_, err := c.Wait(time.Minute, "host-a to have a lease again", func(s api.Status) bool { return s.Host == hostA && s.LeaseLeftS > 0 })
	must(t, err)
}

// Without a fence nobody but a person can tell that a guest which runs on in isolation is dead.
func TestE2EAPersonConfirmsThatAHostIsOff(t *testing.T) {
	c := newFakeCluster(t, func(o *ClusterOptions) {
		o.EditSite = func(site string) string {
			return strings.Replace(site, "    budget_ms:", "    when_isolated: run\n    budget_ms:", 1)
		}
	})
	c.heardFrom(hostA, 1)
	confirm := func(host string, dryRun bool) error {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		_, err := api.ConfirmOff.Call(ctx, c.Client(host), api.HostRequest{Host: hostA, Reason: "unplugged", DryRun: dryRun})
		return err
	}
	time.Sleep(ShippedTiming().Lease)
	if err := confirm(hostB, false); err == nil || !strings.Contains(err.Error(), "refused") {
		t.Errorf("confirm-off of a host that runs = %v; want it refused", err)
	}
	must(t, c.Bed.PowerCut(hostA))
	cut := time.Now()
	time.Sleep(15 * time.Second) // the waiting period, and an election
	for _, s := range c.Observer.Between(FakeRef(1), cut, time.Now()) {
		if s.Source == hostB {
			t.Fatalf("the guest was started elsewhere without a proof, %v after the loss", s.At.Sub(cut))
		}
	}
	must(t, confirm(WitnessHost, true))
	must(t, confirm(WitnessHost, false))
	c.heardFrom(hostB, 1)
}
