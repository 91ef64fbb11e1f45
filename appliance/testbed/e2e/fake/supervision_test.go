package fake

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
	"bumpless/appliance/testbed/protection"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
)

// supervisedBay configures prot1 and prot2 as partners with streams and heartbeats. edit changes the site file.
func supervisedBay(edit func(string) string) func(*ClusterOptions) {
	return func(o *ClusterOptions) {
		o.Guests = []GuestOptions{FakeGuest(1, hostA), FakeGuest(2, hostB)}
		for i := range o.Guests {
			o.Guests[i].Group, o.Guests[i].Streams = "bay-1", true
		}
		o.BeforeStart = func(c *Cluster, host string) error {
			if host != hostA {
				return nil
			}
			site, err := os.ReadFile(c.SiteFile())
			return errors.Join(err, os.WriteFile(c.SiteFile(), []byte(edit(string(site))), 0o600))
		}
	}
}

// everyHostShows waits until each host shows the state of bay-1, the state of prot2 and the alarms.
func (c *fakeCluster) everyHostShows(group api.GroupState, prot2 string, alarms ...api.AlarmKind) {
	c.t.Helper()
	for _, host := range []string{hostA, hostB, WitnessHost} {
		c.status(host, fmt.Sprint("bay-1 ", group, ", prot2 ", prot2, ", alarms ", alarms), func(s api.Status) bool {
			lacks := func(id api.AlarmKind) bool { _, has := s.Alarm(id); return !has }
			return len(s.Groups) == 1 && s.Groups[0].State == group && len(s.Guests) == 2 &&
				string(s.Guests[1].State()) == prot2 && !slices.ContainsFunc(alarms, lacks)
		})
	}
}

// failGuest sends a signal to the fake QEMU of a guest.
func (c *fakeCluster) failGuest(host, guest string, signal syscall.Signal) {
	c.t.Helper()
	c.shell(host, fmt.Sprintf(`p=$(grep -l 'guest=%s[,]' /proc/[0-9]*/cmdline 2>/dev/null | cut -d/ -f3); kill -%d $p`,
		guest, signal))
}

// awaitEvent waits for an event about prot2.
func (c *fakeCluster) awaitEvent(kind replicated.EventKind, cause plan.Cause) {
	c.t.Helper()
	c.status(WitnessHost, fmt.Sprint("the event ", kind, " ", cause), func(api.Status) bool {
		events, _ := api.ListEvents.Call(within(c.t), c.Client(WitnessHost), api.EventsRequest{})
		return slices.ContainsFunc(events, func(e api.Event) bool {
			return e.Kind == kind && e.Guest == guest2 && e.Cause == cause
		})
	})
}

func TestE2EHungAndPanickedProtectionsAreReportedAndRestarted(t *testing.T) {
	c := newFakeCluster(t, supervisedBay(func(site string) string { return site + "    watchdog: reset\n" }))
	c.everyHostShows(api.GroupProtected, "running")
	from := time.Now()

	c.failGuest(hostB, guest2, protection.FakeHang)
	hung := time.Now()
	c.everyHostShows(api.GroupDegraded, "silent", api.AlarmGuestSilent)
	if took := time.Since(hung); took > e2e.Limit(1150*time.Millisecond) {
		t.Errorf("the alarm took %v; want at most 1 s after the deadline of 150 ms", took)
	}
	if out, _ := c.cli(WitnessHost, "status"); !strings.HasPrefix(out, "bay-1: DEGRADED (1 of 2): prot2 is silent") {
		t.Errorf("status = %s; want the bay in its first line", out)
	}
	c.awaitEvent(replicated.EventGuestSilent, "")

	c.changeSiteFile(func(site string) string { return site + "    restart_when_silent_ms: 2000\n" })
	c.awaitEvent(replicated.EventGuestAssigned, plan.CauseHang)
	c.everyHostShows(api.GroupProtected, "running")

	c.failGuest(hostB, guest2, protection.FakePanic)
	c.awaitEvent(replicated.EventGuestPanicked, "")
	c.awaitEvent(replicated.EventGuestAssigned, plan.CausePanic)
	c.everyHostShows(api.GroupProtected, "running", api.AlarmGuestPanicked)

	c.failGuest(hostB, guest2, protection.FakeWatchdog)
	c.everyHostShows(api.GroupProtected, "running", api.AlarmGuestWatchdog)
	c.awaitEvent(replicated.EventGuestWatchdog, "")
	c.undisturbed(1, from)
}

func TestE2EGuestThatIsCutOffTheBusIsNotRestarted(t *testing.T) {
	c := newFakeCluster(t, supervisedBay(func(site string) string {
		return site + "    restart_when_silent_ms: 2000\n"
	}))
	c.everyHostShows(api.GroupProtected, "running")
	// Unplug host-b from the station bus. It then no longer receives the frames of prot1 either, but prot1 must not be
	// treated as faulty for that.
	must(t, c.Bed.Cut(hostB, Bus))
	c.everyHostShows(api.GroupDegraded, "silent")
	time.Sleep(5 * time.Second)
	must(t, IP("link set", Port(hostB, Bus), "up"))
	c.everyHostShows(api.GroupProtected, "running")
	if got := c.startCauses(hostA, guest2); len(got) != 1 {
		t.Errorf("prot2 was started for %q; want only its first start", got)
	}
}

// The second of two redundant guests runs but publishes no GOOSE, so the bay has only one working protection left.
func TestE2EProtectionThatNeverPublishesIsAnAlarm(t *testing.T) {
	c := newFakeCluster(t, supervisedBay(func(site string) string {
		return strings.ReplaceAll(site, "_ms: 60000", "_ms: 100")
	}), func(o *ClusterOptions) {
		o.Guests[1].Settings.GoosePeriod = time.Minute // the fake QEMU sleeps this long before its first frame
	})
	c.everyHostShows(api.GroupDegraded, "starting", api.AlarmGroupOneLeft)
	for _, host := range []string{hostA, hostB, WitnessHost} {
		c.warns(host, guest2, false)
	}
	c.changeSiteFile(func(site string) string { return site + "    boot_timeout_s: 1\n" })
	c.everyHostShows(api.GroupDegraded, "silent", api.AlarmGuestSilent)
	c.awaitEvent(replicated.EventGuestSilent, "")
	for _, command := range []string{"status", "history"} {
		if out, _ := c.cli(hostA, command); !strings.Contains(out, FakeRef(2)+" is lost") {
			t.Errorf("`bumpless %s` does not report that the GOOSE stream of prot2 is lost:\n%s", command, out)
		}
	}
}

func TestE2ESilentProtectionIsReportedOnceItsStreamsAreNamed(t *testing.T) {
	c := newFakeCluster(t, supervisedBay(func(site string) string { return site }), func(o *ClusterOptions) {
		o.Guests[1].Streams, o.Guests[1].Settings.GoosePeriod = false, time.Minute
	})
	c.everyHostShows(api.GroupProtected, "running")
	if out, _ := c.cli(hostA, "status"); !strings.Contains(out, "a hang of prot2 would go unnoticed") {
		t.Errorf("status = %s; want a note that prot2 is not supervised", out)
	}
	c.changeSiteFile(func(site string) string {
		return site + fmt.Sprintf("    streams: [{goose: %s, max_time_ms: 100}]\n", FakeRef(2))
	})
	c.everyHostShows(api.GroupDegraded, "silent", api.AlarmGuestSilent)
	c.awaitEvent(replicated.EventGuestSilent, "")
}

func TestE2EHungProtectionIsRestartedWithoutAQuorum(t *testing.T) {
	c := newFakeCluster(t, supervisedBay(func(site string) string {
		return site + "    restart_when_silent_ms: 2000\n"
	}))
	c.everyHostShows(api.GroupProtected, "running")
	before := c.awaitFrame(hostB, 2).Report.BootID
	c.stallAll()
	// Each server still sees the other's guest on the station bus. The witness sees nothing.
	for host, want := range map[string]api.GroupState{
		hostA:       api.GroupProtected,
		hostB:       api.GroupProtected,
		WitnessHost: api.GroupUnknown,
	} {
		c.status(host, "no quorum, and bay-1 "+string(want), func(s api.Status) bool {
			return s.Leader == "" && s.LeaseLeftS == 0 && s.Groups[0].State == want
		})
	}
	c.failGuest(hostB, guest2, protection.FakeHang)
	_, err := c.Observer.Wait(FakeRef(2), time.Minute, func(s Sighting) bool { return s.Report.BootID != before })
	must(t, err)
	c.healAll()
	c.awaitEvent(replicated.EventGuestHung, "")
	c.everyHostShows(api.GroupProtected, "running")
}
