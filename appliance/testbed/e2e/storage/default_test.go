package storage

import (
	"strings"
	"testing"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
)

// defaultDisk is a local disk whose definition leaves replication to the default.
const defaultDisk = "{path: " + labDisk + ", kind: local, size_mib: 64}"

func hasReplicaInSync(g api.Guest) bool { return g.Replica != nil && g.Replica.InSync }

func TestE2EPinnedGuestHasAReplicaAndStillWritesAndStartsWithoutAQuorum(t *testing.T) {
	l := newDiskLab(t, nil)
	l.image(hostA, labDisk, 64, 4, 0x11)
	l.do(hostA, "guest", "add", l.file(labGuest("vm", defaultDisk, "failover: pinned", "preferred_host: "+hostA)))
	l.await(hostA, "vm", "has a replica in sync", hasReplicaInSync)

	must(t, l.Bed.PowerCut(hostB))
	must(t, l.Bed.PowerCut(WitnessHost))
	l.writesAtOnce(hostA, 8<<20, 0x22)

	must(t, l.Bed.PowerCut(hostA))
	l.powerOn(hostA)
	// Without a quorum the host has no cluster state, so its status lists no guest.
	e2e.WaitFor(t, "a start without a quorum", func() bool {
		return l.monitor(hostA, "vm", "query-status", nil, nil) == nil
	})
	if !l.reads(hostA, "vm", 8<<20, 0x22) {
		t.Error("the write without a quorum is lost")
	}
	l.wrote(hostA, "vm", 9<<20, 0x33)

	// The cluster state still shows the replica as in sync, although it lacks both writes.
	must(t, l.Bed.PowerCut(hostA))
	l.powerOn(hostB, WitnessHost)
	l.await(hostB, "vm", "is proved stopped", func(g api.Guest) bool {
		if len(g.MayRun) > 0 {
			_, _ = l.try(hostB, "host", "confirm-off", hostA, "--yes") // refused until the host has been silent for long enough
		}
		return len(g.MayRun) == 0 && g.Replica != nil
	})
	if out := l.do(hostB, "guest", "show", "vm"); !strings.Contains(out, "may have written newer data") {
		t.Errorf("explain = %s; want the guest to wait for its host", out)
	}
	l.powerOn(hostA)
	l.await(hostA, "vm", "runs, and its replica has the writes", func(g api.Guest) bool {
		return labRuns(g) && hasReplicaInSync(g) && l.holds(hostB, labDisk, 9<<20) == 0x33
	})
}

func TestE2EDefaultReplicaFollowsTheRoomOnTheOtherServer(t *testing.T) {
	l := newDiskLab(t, map[string]int{hostB: 100})
	free := l.fill(hostB)
	l.image(hostA, labDisk, 64, 4, 0x11)
	l.do(hostA, "guest", "add", l.file(labGuest("vm", defaultDisk, "preferred_host: "+hostA)))
	l.await(hostA, "vm", "runs, and is not expected to have a replica", func(g api.Guest) bool {
		return labRuns(g) && !g.WantsReplica && g.Failover == "pinned"
	})
	free()
	l.await(hostA, "vm", "has a replica in sync", func(g api.Guest) bool { return labInSync(g) && g.WantsReplica })
	if out := l.do(hostA, "host", "drain", hostB, "--dry-run"); !strings.Contains(out,
		"vm has no replica until host-b") {
		t.Errorf("drain --dry-run = %s; want it to report that the guest loses its replica", out)
	}
}
