package qemu

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
	"bumpless/ha/replicated"
)

// newStandbyCluster starts a cluster whose guest has a replicated disk and always has a standby.
func newStandbyCluster(t *testing.T) *testCluster {
	t.Helper()
	return newDiskCluster(t, lightLoad, func(o *ClusterOptions) {
		o.Guests[0].Replicate, o.Guests[0].Standby = true, config.StandbyWarm
	})
}

// warm waits until the guest on host has a warm standby other than the standby old, and returns its ID.
func (c *testCluster) warm(host, old string) string {
	c.t.Helper()
	s, err := c.Wait(2*time.Minute, "a new warm standby", func(s api.Status) bool {
		if len(s.Guests) != 1 || s.Guests[0].Owner != host {
			return false
		}
		b := s.Guests[0].Standby
		return b != nil && b.State == api.StandbyWarm && b.Report.ID != old
	})
	must(c.t, err)
	return s.Guests[0].Standby.Report.ID
}

// evacuatedFrom makes host-a fail, and checks that the given standby becomes the running guest.
func (c *testCluster) evacuatedFrom(standby string) {
	t := c.t
	t.Helper()
	before, _ := c.Observer.Last(c.settings.GocbRef)
	from := time.Now()
	must(t, c.WarnOfDisk(hostA, DiskReadOnly))
	c.awaitFrame(hostB, from)
	_, err := c.Wait(time.Minute, "the move to end", func(s api.Status) bool {
		return len(s.Guests) == 1 && s.Guests[0].Owner == hostB && s.Guests[0].Move == ""
	})
	must(t, err)
	events, err := api.ListEvents.Call(t.Context(), c.Client(hostB), api.EventsRequest{})
	must(t, err)
	var failing, finished int64
	tookOver := false
	for _, e := range events {
		if e.AtMs < from.UnixMilli() {
			continue
		}
		t.Logf("%5d ms  %s", e.AtMs-from.UnixMilli(), e.Text)
		switch {
		case failing == 0 && strings.Contains(e.Text, "failing"):
			failing = e.AtMs
		case finished == 0 && e.Kind == replicated.EventMoveFinished:
			finished = e.AtMs
		}
		tookOver = tookOver || e.Kind == replicated.EventMoveBegun && strings.Contains(e.Text, "move "+standby+" ")
	}
	if !tookOver {
		t.Errorf("no move has taken standby %s over", standby)
	}
	if took := time.Duration(finished-failing) * time.Millisecond; e2e.SpeedChecks && took > time.Second {
		t.Errorf("the move ended %v after the host had reported its failure; want at most 1 s", took)
	}
	if after := c.diskVerified(hostB); after.Report.BootID != before.Report.BootID {
		t.Error("the guest was booted again")
	}
	c.neverSilent(from, testBudget)
}

// neverSilent checks that the guest has not been silent for longer than limit since the given time.
func (c *testCluster) neverSilent(from time.Time, limit time.Duration) {
	c.t.Helper()
	c.awaitFrame(c.since(from).Source(), time.Now())
	gap, _ := c.since(from).LargestGap()
	c.t.Logf("largest gap %v", gap)
	if gap-c.settings.GoosePeriod > e2e.Limit(limit) {
		c.t.Errorf("the guest was silent for %v; want at most %v", gap-c.settings.GoosePeriod, limit)
	}
}

func TestE2EAFailingHostIsEvacuatedFromAWarmStandby(t *testing.T) {
	c := newStandbyCluster(t)
	c.awaitFrame(hostA, time.Now())
	c.evacuatedFrom(c.warm(hostA, ""))
}

// killMigrator kills the migrator of a standby on a host.
func (c *testCluster) killMigrator(host, standby, role string) {
	c.t.Helper()
	pid, err := os.ReadFile(filepath.Join(filepath.Dir(c.Socket(host)), "moves", standby, role+".pid"))
	must(c.t, err)
	must(c.t, c.signalDaemon(host, strings.TrimSpace(string(pid)), "KILL"))
}

// rebuiltAfter causes each fault to a warm standby, and checks that the standby is rebuilt while the guest goes on
// sending. The last standby must be good for an evacuation. The delay before a rebuild doubles with each fault.
func (c *testCluster) rebuiltAfter(faults ...func(standby string)) {
	c.t.Helper()
	c.awaitFrame(hostA, time.Now())
	standby := c.warm(hostA, "")
	for i, fault := range faults {
		from := time.Now()
		fault(standby)
		standby = c.warm(hostA, standby)
		c.t.Logf("warm again %v after fault %d", time.Since(from).Round(time.Millisecond), i+1)
		c.neverSilent(from, 300*time.Millisecond)
	}
	c.evacuatedFrom(standby)
}

func TestE2EAStandbyIsRebuiltAfterTheLossOfAProcess(t *testing.T) {
	c := newStandbyCluster(t)
	c.rebuiltAfter(
		func(standby string) { c.killMigrator(hostA, standby, "source") },
		func(standby string) { c.killMigrator(hostB, standby, "destination") },
		func(string) { c.killQEMU(hostB) },
	)
}

func TestE2EAStandbyIsRebuiltAfterTheLossOfADaemonOrALAN(t *testing.T) {
	c := newStandbyCluster(t)
	restartDaemon := func(host string) {
		must(t, c.Bed.Host(host).KillDaemon(within(t)))
		must(t, c.StartDaemon(host))
	}
	c.rebuiltAfter(
		func(string) { restartDaemon(hostB) },
		func(string) { restartDaemon(hostA) },
		func(string) { must(t, c.Bed.Stall(hostB, LANB)) },
	)
}

func TestE2EAStandbyBlocksNoCommand(t *testing.T) {
	c := newStandbyCluster(t)
	c.awaitFrame(hostA, time.Now())
	c.warm(hostA, "")
	s, err := api.GetStatus.Call(within(t), c.Client(hostB), api.Nothing{})
	must(t, err)
	if g := s.Guests[0]; g.LocalState != "" || fmt.Sprint(g.MayRun) != "["+hostA+"]" {
		t.Errorf("host-b shows the guest as %+v; want it only on host-a", g)
	}
	for _, a := range s.Alarms {
		if a.Subject.Guest == guest1 {
			t.Errorf("alarm %s: %s; want none for a guest with a warm standby", a.ID, a.Text)
		}
	}

	c.mustRun(hostB, "backup", "create", guest1)
	standby := c.warm(hostA, "")

	before := c.verified(hostA)
	c.mustRun(hostA, "guest", "restart", guest1, "--now")
	_, err = c.Observer.Wait(c.settings.GocbRef, 2*time.Minute, func(s Sighting) bool {
		return s.At.After(before.At) && s.Report.BootID != before.Report.BootID
	})
	must(t, err)
	standby = c.warm(hostA, standby)

	if last := c.move(hostB); last.Outcome != "moved" || last.Move != standby {
		t.Fatalf("move %s ended %q (%s); want move %s to succeed", last.Move, last.Outcome, last.Reason, standby)
	}
	c.diskVerified(hostB)
	standby = c.warm(hostB, "")
	if last := c.move(hostA); last.Outcome != "moved" || last.Move != standby {
		t.Fatalf("move %s ended %q (%s); want move %s to succeed", last.Move, last.Outcome, last.Reason, standby)
	}
	c.diskVerified(hostA)
}

// A standby's port is on the station bus for days. After the move, the guest must receive new samples and no old ones.
func TestE2EAGuestReceivesNoFrameFromItsTimeAsAStandby(t *testing.T) {
	c := newTestCluster(t, func(o *ClusterOptions) {
		o.Guests[0].Standby, o.Guests[0].Settings = config.StandbyWarm, lightened(o.Guests[0].Settings)
	})
	c.warm(hostA, "")
	must(t, IP("link set", MergingUnitPort, "down"))
	c.verified(hostA) // the guest processes the samples that are queued for it
	before := c.verified(hostA).Report.SVReceived
	c.moved(hostB)
	if got := c.verified(hostB).Report.SVReceived; got != before {
		t.Errorf("the guest has received %d samples from before its move; want none", got-before)
	}
	must(t, IP("link set", MergingUnitPort, "up"))
	_, err := c.Observer.Wait(c.settings.GocbRef, time.Minute, func(s Sighting) bool {
		return s.Report.SVReceived > before+100
	})
	must(t, err)
}
