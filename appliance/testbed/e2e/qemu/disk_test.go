package qemu

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
)

// newDiskCluster starts a cluster whose guest has a local disk.
func newDiskCluster(t *testing.T, more ...func(*ClusterOptions)) *testCluster {
	t.Helper()
	return launchCluster(t, testBudget, DefaultTiming(), append(more, func(o *ClusterOptions) {
		o.Guests[0].DiskMiB, o.Guests[0].Settings.DiskMiB = diskMiB, diskMiB
		must(t, os.Mkdir(filepath.Join(o.Dir, hostA), 0o700))
		makeImage(t, filepath.Join(o.Dir, hostA, filepath.Base(LocalDisk(guest1))))
	})...)
}

// diskVerified waits until the guest runs on the given host and has verified its entire disk there.
func (c *testCluster) diskVerified(host string) Sighting {
	c.t.Helper()
	from := time.Now()
	start, err := c.Observer.Wait(c.settings.GocbRef, 2*time.Minute, func(s Sighting) bool {
		return s.At.After(from) && s.Source == host
	})
	must(c.t, err)
	last, err := c.Observer.Wait(c.settings.GocbRef, time.Minute, func(s Sighting) bool {
		return s.Report.DiskPasses >= start.Report.DiskPasses+2
	})
	must(c.t, err)
	if last.Report.DiskCorrupt != 0 || last.Report.CorruptPages != 0 || last.Source != host {
		c.t.Fatalf("the guest on %s reports %+v; want nothing corrupt, on %s", last.Source, last.Report, host)
	}
	return last
}

func TestE2ELocalDiskMovesAndIsRequiredToStart(t *testing.T) {
	c := newDiskCluster(t, func(o *ClusterOptions) {
		o.EditSite = func(site string) string { // by default, the guest would be pinned and keep its owner
			return strings.Replace(site, "    budget_ms:", "    failover: auto\n    budget_ms:", 1)
		}
	})
	c.diskVerified(hostA)
	if last := c.move(hostB); last.Outcome != "moved" {
		t.Fatalf("the move ended %q (%s); want moved", last.Outcome, last.Reason)
	}
	before := c.diskVerified(hostB)

	// host-b fails. The image on host-a is left over from before the move, and must not be used.
	cut := time.Now()
	must(t, c.Bed.PowerCut(hostB))
	_, err := c.Wait(time.Minute, "the proof that host-b has stopped", func(s api.Status) bool {
		return len(s.Guests) == 1 && s.Guests[0].Owner == ""
	})
	must(t, err)
	time.Sleep(3 * time.Second) // the leader would place the guest within half a second
	if seen := c.Observer.Between(c.settings.GocbRef, cut.Add(time.Second), time.Now()); len(seen) > 1 {
		t.Fatalf("the guest runs on %s without what it wrote on host-b", seen.Source())
	}
	if reason := c.explained(); !strings.Contains(reason, "local disk is only on host "+hostB) {
		t.Errorf("explain prints %q; want it to name the disk and its host", reason)
	}

	// The failed host is back. The guest must start there, with every disk block unchanged.
	must(t, c.PowerOn(hostB))
	after := c.diskVerified(hostB)
	if after.Report.BootID == before.Report.BootID {
		t.Error("the guest did not reboot, so the test proves nothing")
	}
	t.Logf("back after %v with its disk", after.At.Sub(cut))
}

func TestE2EAReplicatedDiskKeepsAcknowledgedWritesInAFailover(t *testing.T) {
	c := newDiskCluster(t, lightLoad, func(o *ClusterOptions) { o.Guests[0].Replicate = true })
	_, err := c.Wait(3*time.Minute, "the replica to be in sync", func(s api.Status) bool {
		return len(s.Guests) == 1 && s.Guests[0].Replica != nil && s.Guests[0].Replica.InSync
	})
	must(t, err)
	from := time.Now()
	// writes returns the guest's first report about its disk from that host, and a report 20 writes later.
	writes := func(host string) (first, later Sighting) {
		first, err := c.Observer.Wait(c.settings.GocbRef, 3*time.Minute, func(s Sighting) bool {
			return s.At.After(from) && s.Source == host && s.Report.DiskWritten > 0
		})
		must(t, err)
		later, err = c.Observer.Wait(c.settings.GocbRef, time.Minute, func(s Sighting) bool {
			return s.Report.DiskWritten >= first.Report.DiskWritten+20
		})
		must(t, err)
		return first, later
	}
	writes(hostA)
	must(t, c.Bed.PowerCut(hostA))
	last, _ := c.Observer.Last(c.settings.GocbRef)
	// At its start the guest verifies the whole disk, and counts the writes that it finds.
	found, later := writes(hostB)
	if got, want := found.Report.DiskWritten, last.Report.DiskWritten; got < want || later.Report.DiskCorrupt != 0 {
		t.Errorf("the replica has %d writes and %d corrupt blocks; want the %d acknowledged writes and none",
			got, later.Report.DiskCorrupt, want)
	}
	c.since(from)
}

func TestE2EMoveOfReplicatedGuestRaisesNoAlarm(t *testing.T) {
	c := newDiskCluster(t, lightLoad, func(o *ClusterOptions) { o.Guests[0].Replicate = true })
	inSyncOn := func(host string) {
		_, err := c.Wait(3*time.Minute, "a replica on "+host, func(s api.Status) bool {
			return len(s.Guests) == 1 && s.Guests[0].Replica != nil && s.Guests[0].Replica.InSync &&
				s.Guests[0].Replica.Host == host
		})
		must(t, err)
	}
	inSyncOn(hostB)
	c.moved(hostB)
	inSyncOn(hostA)
	log, err := os.ReadFile(filepath.Join(c.Options().Dir, WitnessHost, "daemon.log"))
	must(t, err)
	for line := range strings.Lines(string(log)) {
		// The guest can really exceed its budget on a busy machine.
		if strings.Contains(line, "alarm raised") && (!strings.Contains(line, "id="+string(api.AlarmMoveOverBudget)) ||
			strings.Contains(line, api.AlarmMoveNotOnBus.Name)) {
			t.Error(line)
		}
	}
}

// After its size is changed in the configuration, a running guest still moves with its old size. Once restarted, it
// moves with the new size.
func TestE2EAGuestIsResizedAtItsNextStart(t *testing.T) {
	c := newDiskCluster(t)
	c.diskVerified(hostA)
	movesWith := func(to string, memoryMiB uint64, diskMiB int64) {
		t.Helper()
		result := c.moved(to)
		c.diskVerified(to)
		image, err := os.Stat(filepath.Join(c.Options().Dir, to, filepath.Base(LocalDisk(guest1))))
		must(t, err)
		if result.RAMBytes>>20 != memoryMiB || image.Size()>>20 != diskMiB {
			t.Errorf("it moved with %d MiB of memory and a disk of %d MiB; want %d and %d",
				result.RAMBytes>>20, image.Size()>>20, memoryMiB, diskMiB)
		}
	}
	c.mustRun(hostB, "guest", "resize", guest1, "--memory-mib", "192", "--disk-mib", fmt.Sprintf("%s=%d",
		LocalDisk(guest1), 2*diskMiB))
	movesWith(hostB, 160, diskMiB)
	c.mustRun(hostB, "guest", "restart", guest1, "--now")
	c.diskVerified(hostB)
	movesWith(hostA, 192, 2*diskMiB)
}

// explained returns the output of `guest show` for the guest from host-a and the witness, one of which is the leader.
func (c *testCluster) explained() (reason string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	for _, host := range []string{hostA, WitnessHost} {
		list, err := api.Explain.Call(ctx, c.Client(host), api.ExplainRequest{Guest: guest1})
		must(c.t, err)
		for _, e := range list {
			reason += e.Text + string(e.Detail) + "\n"
		}
	}
	return reason
}
