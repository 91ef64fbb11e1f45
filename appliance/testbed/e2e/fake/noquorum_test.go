package fake

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// claimFile returns the path of the file that allows the host to start the guest prot1 without a quorum.
func (c *fakeCluster) claimFile(host string) string {
	return filepath.Join(c.Options().Dir, host, "state", "claims", "prot1.json")
}

// After a total power failure only one server returns. No other host may start its guest without an operator, so the
// server starts the guest without a quorum. It restarts the guest after a crash, and keeps it running when the quorum
// returns.
func TestE2EAfterABlackoutOneServerStartsItsOwnProtection(t *testing.T) {
	c := newFakeCluster(t, partners, func(o *ClusterOptions) { o.Guests = o.Guests[:2] })
	c.awaitFrame(hostA, 1)
	c.awaitShell(hostA, "test -e "+c.claimFile(hostA))
	c.expect("pinned", hostA, "guest", "list")
	for _, host := range c.Options().Hosts {
		must(t, c.Bed.PowerCut(host))
	}
	must(t, c.PowerOn(hostA))
	booted := time.Now()
	first := c.awaitFrame(hostA, 1)
	if took, limit := first.At.Sub(booted), e2e.Limit(30*time.Second); took > limit {
		t.Errorf("main 1 ran %v after its server came back; want at most %v", took, limit)
	}

	c.shell(hostA, "kill -KILL $(pgrep -f 'g/prot[1]')")
	_, err := c.Observer.Wait(FakeRef(1), time.Minute, func(s Sighting) bool {
		return s.At.After(first.At) && s.Report.BootID != first.Report.BootID
	})
	if err != nil {
		t.Fatalf("main 1 was not restarted after its crash: %v%s", err, c.Logs())
	}
	from := time.Now()

	must(t, c.PowerOn(WitnessHost))
	var events []api.Event
	adopted := func(e api.Event) bool { return e.Kind == replicated.EventGuestAdopted }
	c.status(hostA, "the adoption of main 1", func(api.Status) bool {
		events, _ = api.ListEvents.Call(within(t), c.Client(hostA), api.EventsRequest{}) // repeated on failure
		return slices.ContainsFunc(events, adopted)
	})
	if e := events[slices.IndexFunc(events, adopted)]; e.Guest != "prot1" || e.Cause != plan.CauseHostReboot {
		t.Errorf("the event is %+v; want prot1 with the cause %s", e, plan.CauseHostReboot)
	}
	if r := c.awaitRecord(hostA, evidence.Start); r.Cause != string(plan.CauseHostReboot) || r.Verdict != "" {
		t.Errorf("the record is %+v; want the cause %s and no verdict", r, plan.CauseHostReboot)
	}
	c.undisturbed(1, from)
}

// An operator confirms that a host is off, but its disk still has the file that allows it to start its guest without a
// quorum. The host then boots without its LANs, and at first without the station bus. It must not start a second
// instance.
func TestE2EHostThatReturnsAfterConfirmOffStartsNoSecondInstance(t *testing.T) {
	c := newFakeCluster(t, func(o *ClusterOptions) {
		o.EditSite = func(site string) string {
			return strings.Replace(site, "    budget_ms:", "    failover: pinned\n    budget_ms:", 1)
		}
	})
	c.awaitFrame(hostA, 1)
	c.awaitShell(hostA, "test -e "+c.claimFile(hostA))
	must(t, c.Bed.PowerCut(hostA))
	c.status(hostB, "confirm-off to be accepted", func(api.Status) bool {
		_, err := api.ConfirmOff.Call(within(t), c.Client(hostB), api.HostRequest{Host: hostA})
		return err == nil
	})
	c.awaitFrame(hostB, 1)
	from := time.Now()

	must(t, c.Bed.Boot(hostA))
	must(t, c.Observer.Watch(hostA, Port(hostA, Bus)))
	must(t, e2e.BothLANs(hostA, c.Bed.Stall))
	must(t, c.Bed.Cut(hostA, Bus))
	must(t, c.StartDaemon(hostA))
	c.status(hostA, "the alarm that it cannot listen", warned("no working port to the station bus"))
	must(t, c.Bed.Heal(hostA, Bus))
	c.status(hostA, "the alarm about the other instance", warned("has kept sending from its address"))
	c.awaitShell(hostA, "grep -q contested "+c.claimFile(hostA))
	if log := c.logOf(hostA); strings.Contains(log, "started without a quorum\"") {
		t.Errorf("host-a started the guest:\n%s", log)
	}
	c.undisturbed(1, from)
}
