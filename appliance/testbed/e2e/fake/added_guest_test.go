package fake

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/evidence"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
)

// awaitRecord returns the first signed record of that kind on a host.
func (c *fakeCluster) awaitRecord(host string, kind evidence.Kind) (record evidence.Record) {
	c.t.Helper()
	e2e.WaitFor(c.t, fmt.Sprintf("a %s record on %s", kind, host), func() bool {
		list, _ := api.ListRecords.Call(within(c.t), c.Client(host), api.RecordsRequest{})
		for _, e := range list {
			if r, err := e.Record(); err == nil && r.Kind == kind {
				record = r
				return true
			}
		}
		return false
	})
	return record
}

// daemonLog returns the log of all daemons that have run on a host.
func (c *fakeCluster) daemonLog(host string) string {
	c.t.Helper()
	b, err := os.ReadFile(filepath.Join(c.Options().Dir, host, "daemon.log"))
	must(c.t, err)
	return string(b)
}

// noDaemonRestarted checks that each host still has its first daemon, and that none of its services has failed.
func (c *fakeCluster) noDaemonRestarted() {
	c.t.Helper()
	for _, host := range c.Options().Hosts {
		log := c.daemonLog(host)
		if n := strings.Count(log, "msg=start "); n != 1 || strings.Contains(log, string(api.AlarmServiceFailed)) {
			c.t.Errorf("%s: the daemon started %d times; want once, and no failed service:\n%s", host, n, log)
		}
	}
}

// libvirtXMLOf returns the domain of fake guest number n, on the given bridge.
func libvirtXMLOf(n int, bridge string) string {
	g := FakeGuest(n, "")
	return fmt.Sprintf(`<domain type="kvm">
  <name>%s</name>
  <memory unit="MiB">%d</memory>
  <vcpu>1</vcpu>
  <os><type arch="x86_64" machine="q35">hvm</type><kernel>/dev/null</kernel><initrd>/dev/null</initrd><cmdline>%s</cmdline></os>
  <devices>
    <interface type="bridge"><mac address="52:54:00:00:02:%02x"/><source bridge=%q/><model type="virtio"/></interface>
  </devices>
</domain>`, g.Name, g.MemoryMiB, g.Settings.CommandLine(), n, bridge)
}

func TestE2ELibvirtGuestIsSupervisedWithoutDaemonRestart(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	xml := c.file("prot2.xml", libvirtXMLOf(2, "br-old"))
	c.expect("part of the site", hostA, "guest", "add", xml, "--network", "br-old=station", "--budget-ms", "1200",
		"--preferred-host", hostB)
	from := c.awaitFrame(hostB, 2).At

	// libvirt's XML has no streams, so they are added to the running guest's definition.
	streams := fmt.Sprintf("streams: [{goose: %s, max_time_ms: 1000}]\n", FakeRef(2))
	definition := c.expect("name: prot2", hostA, "guest", "export", "prot2") + streams
	c.expect("changed", hostA, "guest", "edit", "prot2", c.file("prot2.yaml", definition))
	e2e.AwaitStream(t, c.Cluster, hostA, "prot2", "on-time")
	e2e.AwaitStream(t, c.Cluster, hostB, "prot2", "on-time")

	c.undisturbed(2, from)

	// The fake QEMU cannot migrate, so measure the blackout of a failover.
	time.Sleep(2 * time.Second) // for enough frames to know the guest's usual interval
	must(t, c.Bed.PowerCut(hostB))
	c.awaitFrame(hostA, 2)
	r := c.awaitRecord(hostA, evidence.Failover)
	if !slices.ContainsFunc(r.Measured, func(m evidence.Measurement) bool {
		return m.Host == hostA && m.Guest == "prot2" && m.MinBlackoutMs != nil && *m.MinBlackoutMs > 1000
	}) {
		t.Errorf("the record of the failover has the measurements %+v; want a blackout of prot2 of more than 1000 ms",
			r.Measured)
	}
	c.noDaemonRestarted()
}

func TestE2EAddedGuestsFailoverIsRecordedAsRestored(t *testing.T) {
	c := newFakeCluster(t)
	c.awaitFrame(hostA, 1)
	more := fmt.Sprintf("preferred_host: host-b\nheartbeat_ms: 100\nstreams: [{goose: %s, max_time_ms: 1000}]\n",
		FakeRef(2))
	c.expect("part of the site", hostA, "guest", "add", c.file("prot2.yaml", definitionOf(2)+more))
	c.awaitFrame(hostB, 2)
	e2e.AwaitStream(t, c.Cluster, hostA, "prot2", "on-time")

	must(t, c.Bed.PowerCut(hostB))
	c.awaitFrame(hostA, 2)
	if r := c.awaitRecord(hostA, evidence.Failover); r.Outcome != "restored" {
		t.Errorf("the record of the failover has the outcome %q (%s); want restored", r.Outcome, r.OutcomeReason)
	}
}

func TestE2EARunningGuestKeepsItsHardwareWhenSiteSettingsChange(t *testing.T) {
	c := newFakeCluster(t)
	from := c.awaitFrame(hostA, 1).At
	hasOldSettings := hasAlarm(api.AlarmGuestOldSettings)

	c.changeSiteFile(func(text string) string { return strings.Replace(text, "accel: tcg", "accel: kvm", 1) })
	c.status(hostA, "the alarm about old settings", hasOldSettings)
	c.awaitSaved(hostB, 2)
	c.expectRefusal("was started with qemu.accel tcg", hostA, "guest", "move", guest1, hostB)

	c.expect("is in force", hostA, "config", "rollback")
	c.status(hostA, "no alarm about old settings", func(s api.Status) bool { return !hasOldSettings(s) })
	c.awaitSaved(hostB, 3)
	c.expect(guest1, hostA, "guest", "move", guest1, hostB, "--dry-run")
	c.undisturbed(1, from)
	c.noDaemonRestarted()
}

func TestE2EAllServicesStopAtShutdown(t *testing.T) {
	c := newFakeCluster(t, func(o *ClusterOptions) { o.Guests[0].Streams = true })
	from := c.awaitFrame(hostA, 1).At
	e2e.AwaitStream(t, c.Cluster, hostA, guest1, "on-time")
	must(t, c.Bed.Host(hostA).StopDaemon(within(t)))
	must(t, c.StartDaemon(hostA))
	if log := c.daemonLog(hostA); !strings.Contains(log, "all services have stopped") {
		t.Errorf("the daemon did not log that all services have stopped:\n%s", log)
	}
	c.status(hostA, "the new daemon has a lease", func(s api.Status) bool { return s.LeaseLeftS > 0 })
	e2e.AwaitStream(t, c.Cluster, hostA, guest1, "on-time")
	time.Sleep(ShippedTiming().Lease)
	c.undisturbed(1, from)
}
