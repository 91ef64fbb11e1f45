package fake

import (
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
	"bumpless/ha/plan"
)

// One of three servers sleeps, and both witnesses fail at once. The two other servers are no quorum, so no leader can
// wake the sleeping server.
func TestSpeedSleepingServerIsWokenForTheQuorum(t *testing.T) {
	const secondWitness = WitnessHost + "2"
	c := newFakeCluster(t, func(o *ClusterOptions) {
		o.Hosts, o.Fences = []string{hostA, hostB, "host-c", WitnessHost, secondWitness}, true
		o.EditSite = func(site string) string {
			return strings.Replace(site, "{restore: off}",
				"{restore: off, relieve: off, spread: off, consolidate: act, sustained_load_s: 10}", 1)
		}
	})
	defer c.ShowOwnLoads(16)()
	asleep := func(h api.HostStatus) bool { return h.Sleep == plan.Asleep && !c.Bed.Host(h.Name).On() }
	s, err := c.Wait(4*time.Minute, "a sleeping server", func(s api.Status) bool {
		return slices.ContainsFunc(s.Hosts, asleep)
	})
	must(t, err)
	sleeper := s.Hosts[slices.IndexFunc(s.Hosts, asleep)].Name
	must(t, c.Bed.PowerCut(WitnessHost))
	must(t, c.Bed.PowerCut(secondWitness))
	e2e.WaitFor(t, sleeper+" to be switched on", c.Bed.Host(sleeper).On)
	c.status(hostA, sleeper+" to be in service", func(s api.Status) bool {
		return slices.ContainsFunc(s.Hosts, func(h api.HostStatus) bool {
			return h.Name == sleeper && h.Service == "in-service"
		})
	})
	from := time.Now()
	_, err = c.Observer.Wait(FakeRef(1), time.Minute, func(s Sighting) bool { return s.At.After(from) })
	must(t, err)
}
