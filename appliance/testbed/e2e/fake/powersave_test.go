package fake

import (
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/ha/plan"
)

// A server without a BMC switches itself off when it is not needed, and is woken over its LAN.
func TestE2ELongAServerWithoutABMCSleepsAndIsWokenOverItsLAN(t *testing.T) {
	const hostC = "host-c"
	c := newFakeCluster(t, func(o *ClusterOptions) {
		o.Hosts = []string{hostA, hostB, hostC, WitnessHost, "witness2"}
		o.WakeOnLAN = true
		o.Timing = DefaultTiming() // five daemons share the CPU time of one test
		o.EditSite = func(site string) string {
			return strings.Replace(site, "{restore: off}",
				"{restore: off, relieve: off, spread: off, consolidate: act, sustained_load_s: 10}", 1)
		}
	})
	defer c.ShowOwnLoads(16)()
	c.awaitFrame(hostA, 1)
	began := time.Now()
	in := func(service string) func(api.Status) bool {
		return func(s api.Status) bool {
			return slices.ContainsFunc(s.Hosts, func(h api.HostStatus) bool { return h.State() == service })
		}
	}
	s, err := c.Wait(5*time.Minute, "a sleeping server", in("asleep"))
	must(t, err)
	sleeper := s.Hosts[slices.IndexFunc(s.Hosts, func(h api.HostStatus) bool { return h.Sleep == plan.Asleep })].Name
	for end := time.Now().Add(time.Minute); c.Bed.Host(sleeper).On(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("host %s is reported asleep but still has power%s", sleeper, c.Logs())
		}
	}
	t.Logf("%5.1f s  host %s is off", time.Since(began).Seconds(), sleeper)
	other := hostB
	if sleeper == hostB {
		other = hostC
	}
	woken := time.Now()
	_, err = api.Resume.Call(within(t), c.Client(other), api.HostRequest{Host: sleeper})
	must(t, err)
	_, err = c.Wait(time.Minute, "the server to be back", func(s api.Status) bool {
		return slices.ContainsFunc(s.Hosts, func(h api.HostStatus) bool {
			return h.Name == sleeper && h.Service == "in-service" && h.Votes
		})
	})
	must(t, err)
	t.Logf("%5.1f s  it was woken, and votes again after %.1f s",
		time.Since(began).Seconds(), time.Since(woken).Seconds())
	c.undisturbed(1, began)
}
