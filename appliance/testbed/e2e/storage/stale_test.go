package storage

import (
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
)

// The replica's server fails while writes continue. Then the guest's server fails too, and the one with the stale
// replica returns first. Finally the power is cut while the replica is being rebuilt.
func TestE2EStaleReplicaIsNotStartedAndStaysConsistent(t *testing.T) {
	l := newDiskLab(t, nil)
	l.replicated(64, 64)
	l.wrote(hostA, "vm", 63<<20, 0x21)
	must(t, l.Bed.PowerCut(hostB))
	l.wrote(hostA, "vm", 0, 0x22)
	l.rewrite(hostA, 1, 48, 0x23) // the resynchronisation takes 8 s at 50 Mbit/s
	must(t, l.Bed.PowerCut(hostA))
	l.powerOn(hostB)
	if _, is := l.becomes(hostB, "vm", 12*time.Second, labRuns); is { // the failover delay is 10 s
		t.Fatal("the guest runs on the stale replica")
	}
	l.do(hostB, "guest", "show", "vm")
	for _, lan := range []string{LANA, LANB} {
		must(t, l.Bed.SetLink(hostB, lan, 50_000_000))
	}
	l.powerOn(hostA)
	l.await(hostA, "vm", "runs", labRuns)
	if !l.reads(hostA, "vm", 0, 0x22) {
		t.Error("a write is lost")
	}
	l.await(hostA, "vm", "is being resynchronised", func(api.Guest) bool {
		return l.holds(hostB, labDisk, 0) == 0x22 && l.holds(hostB, labDisk, 1<<20) == 0x23
	})
	must(t, l.Bed.PowerCut(hostA))
	l.confirmOff(hostA, hostB)
	l.prints("\nreplica ", hostB, "restore", "vm")
	l.do(hostB, "restore", "vm", "replica")
	l.await(hostB, "vm", "runs", labRuns)
	if !l.reads(hostB, "vm", 0, 0x11) || !l.reads(hostB, "vm", 1<<20, 0x11) || !l.reads(hostB, "vm", 63<<20, 0x21) {
		t.Error("the stale replica is not a consistent point-in-time image")
	}
}

// The power is cut during the first copy.
func TestE2EIncompleteReplicaIsNeverStarted(t *testing.T) {
	l := newDiskLab(t, nil)
	for _, lan := range []string{LANA, LANB} {
		must(t, l.Bed.SetLink(hostB, lan, 50_000_000))
	}
	l.image(hostA, labDisk, 64, 64, 0x11)
	l.do(hostA, "guest", "add", l.file(labGuest("vm", labLocal(64, true))))
	l.await(hostA, "vm", "is being copied", func(api.Guest) bool {
		return l.holds(hostB, labDisk, 1<<20) == 0x11
	})
	must(t, l.Bed.PowerCut(hostA))
	l.confirmOff(hostA, hostB)
	if _, err := l.try(hostB, "restore", "vm", "replica"); err == nil {
		t.Fatal("restore accepted a partial replica")
	}
	for _, lan := range []string{LANA, LANB} {
		must(t, l.Bed.SetLink(hostB, lan, 1_000_000_000))
	}
	l.powerOn(hostA)
	l.await(hostA, "vm", "has a replica in sync", labInSync)
	l.replicaEquals()
}

// Both daemons restart. Later the entire site loses power, and the replica's server returns first.
func TestE2ERestartsOfTheDaemonsAndABlackoutLoseNothing(t *testing.T) {
	l := newDiskLab(t, nil)
	l.replicated(64, 16)
	for _, host := range []string{hostA, hostB} {
		must(t, l.Bed.Host(host).KillDaemon(within(t)))
		must(t, l.StartDaemon(host))
		l.wrote(hostA, "vm", 1<<20, 0x21)
		l.await(hostA, "vm", "has a replica in sync", labInSync)
	}
	l.wrote(hostA, "vm", 63<<20, 0x22)
	l.await(hostA, "vm", "has a replica in sync", labInSync)
	l.blackout()
	l.powerOn(hostB, WitnessHost)
	l.await(hostB, "vm", "fails over", labRuns)
	if !l.reads(hostB, "vm", 63<<20, 0x22) || !l.reads(hostB, "vm", 1<<20, 0x21) {
		t.Error("a write is lost")
	}
}

// confirmOff confirms on the host at that the guest's host is off, as soon as the cluster accepts that.
func (l *diskLab) confirmOff(host, at string) {
	l.t.Helper()
	l.await(at, "vm", "is proved stopped", func(g api.Guest) bool {
		if len(g.MayRun) > 0 {
			_, _ = l.try(at, "host", "confirm-off", host, "--yes") // refused while the host has answered recently
			time.Sleep(500 * time.Millisecond)
		}
		return len(g.MayRun) == 0
	})
}
