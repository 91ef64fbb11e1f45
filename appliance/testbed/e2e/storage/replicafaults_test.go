package storage

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/ha/replicated"
)

// The file system of the replica's server is briefly full. The replica must either be marked stale or have every
// acknowledged write. The guest must not be restarted.
func TestE2EReplicaOnAFullFileSystemLosesNoWrite(t *testing.T) {
	l := newDiskLab(t, map[string]int{hostB: 80})
	before := l.replicated(32, 4)
	l.wrote(hostA, "vm", 1<<20, 0x21)

	free := l.fill(hostB)
	first := l.write(hostA, "vm", 10<<20, 0x22, 15*time.Second) // a block that was never written
	l.alarmedEverywhere(api.AlarmDiskFull)
	free()
	if g := l.await(hostA, "vm", "runs", labRuns); g.Epoch != before.Epoch {
		t.Errorf("the guest was restarted (epoch %d, then %d) because another server's disk was full",
			before.Epoch, g.Epoch)
	}
	l.await(hostA, "vm", "has a replica in sync", labInSync)
	l.wrote(hostA, "vm", 1<<20, 0x23)
	l.await(hostA, "vm", "has a replica in sync", labInSync)

	must(t, l.Bed.PowerCut(hostA))
	l.await(hostB, "vm", "fails over", labRuns)
	if first && !l.reads(hostB, "vm", 10<<20, 0x22) {
		t.Error("the write that met the full disk was acknowledged, and is lost")
	}
	if !l.reads(hostB, "vm", 1<<20, 0x23) {
		t.Error("a write that was acknowledged later is lost, although the replica was reported in sync")
	}
}

// alarmedEverywhere waits until every host shows an alarm, and returns its text.
func (l *diskLab) alarmedEverywhere(id api.AlarmID) (text string) {
	l.t.Helper()
	for _, host := range l.Options().Hosts {
		l.await(host, "vm", "has the alarm "+string(id), func(api.Guest) bool {
			s, _ := api.GetStatus.Call(within(l.t), l.Client(host), api.Nothing{}) // an error lists no alarms
			i := slices.IndexFunc(s.Alarms, func(a api.Alarm) bool { return a.ID == id })
			if i >= 0 {
				text = s.Alarms[i].Text
			}
			return i >= 0
		})
	}
	return text
}

// losses returns how often the cluster state has shown that the replica is no longer in sync.
func (l *diskLab) losses() (n int) {
	events, err := api.ListEvents.Call(within(l.t), l.Client(hostA), api.EventsRequest{})
	must(l.t, err)
	for _, e := range events {
		// The replica's host may be the first to notice a changed file.
		if e.Kind == replicated.EventReplicaOutOfSync || e.Kind == replicated.EventDiskFault && e.Host == hostB {
			n++
		}
	}
	return n
}

// Another program deletes, replaces or modifies the replica's file. The cluster state must show that before the next
// write is acknowledged, and the replica must then be rebuilt.
func TestE2EReplicaThatWasTamperedWithIsLostAndRebuilt(t *testing.T) {
	l := newDiskLab(t, nil)
	l.replicated(16, 16)
	replica := l.on(hostB, labDisk)
	for i, tamper := range []func(){
		func() { must(t, os.Remove(replica)) },
		func() { l.tool("cp", l.file("stale"), replica) },
		func() { l.tool("dd", "if=/dev/zero", "of="+replica, "bs=4096", "count=1", "seek=100", "conv=notrunc") },
	} {
		before := l.losses()
		tamper()
		l.wrote(hostA, "vm", 0, 0x22+byte(i))
		if l.losses() == before {
			t.Errorf("change %d: a write was acknowledged, and the replica still counts as in sync", i)
		}
		l.await(hostA, "vm", "has a replica in sync", labInSync)
		l.replicaEquals()
	}
}

// The replica's file is deleted just before the guest's server fails. The guest must run again when that server is
// back.
func TestE2EGuestWhoseReplicaIsGoneWaitsForItsServer(t *testing.T) {
	l := newDiskLab(t, nil)
	l.replicated(16, 16)
	l.wrote(hostA, "vm", 0, 0x22)
	must(t, l.Bed.PowerCut(hostA))
	must(t, os.Remove(l.on(hostB, labDisk)))
	l.await(hostB, "vm", "is taken from host-a", func(g api.Guest) bool { return g.Owner != hostA })
	l.powerOn(hostA)
	l.await(hostA, "vm", "runs", labRuns)
	if !l.reads(hostA, "vm", 0, 0x22) {
		t.Error("a write is lost")
	}
}

// The medium changes a block of the replica without any error.
func TestE2EScrubReportsAndRepairsADamagedBlock(t *testing.T) {
	l := newDiskLab(t, nil)
	l.replicated(32, 16)
	if output := l.do(hostB, "disk", "scrub", "vm"); !strings.Contains(output, "no block differs") {
		t.Errorf("disk scrub of a sound replica: %s; want no difference", output)
	}
	// A running daemon would notice the file's new modification time.
	must(t, l.Bed.Host(hostB).KillDaemon(within(t)))
	l.tool("dd", "if=/dev/zero", "of="+l.on(hostB, labDisk), "bs=1", "count=1", "seek=8200", "conv=notrunc,fsync")
	must(t, l.StartDaemon(hostB))
	l.wrote(hostA, "vm", 1<<20, 0x22)
	l.await(hostA, "vm", "has a replica in sync", labInSync)

	output, err := l.try(hostA, "disk", "scrub", "vm")
	if err == nil || !strings.Contains(output, "4 KiB differ; the first block is at offset 8192") {
		t.Errorf("disk scrub of a damaged replica: %v: %s; want a failure that names the block", err, output)
	}
	l.alarmedEverywhere(api.AlarmReplicaDiffers)
	if a, b := l.holds(hostA, labDisk, 8200), l.holds(hostB, labDisk, 8200); a != 0x11 || b != 0 {
		t.Errorf("after a scrub without --repair, the images have %#x and %#x; want both unchanged", a, b)
	}
	if output := l.do(hostA, "guest", "list"); !strings.Contains(output, "host-b: differs") {
		t.Errorf("guests: %s; want the replica's state", output)
	}
	if output, err := l.try(hostA, "guest", "move", "vm", hostB); err == nil || !strings.Contains(output, "--repair") {
		t.Errorf("move to the damaged replica: %v: %s; want a refusal that names the repair", err, output)
	}
	if output := l.do(hostA, "disk", "scrub", "vm", "--repair"); !strings.Contains(output, "4 KiB were repaired") {
		t.Errorf("disk scrub --repair: %s; want one block repaired", output)
	}
	l.replicaEquals()
	l.await(hostA, "vm", "can fail over again", func(g api.Guest) bool { return labInSync(g) && !g.Replica.Differs })
}

// The file system of the guest's server is full. The space of a replicated disk is reserved, so only the write to a
// sparse disk without a replica fails.
func TestE2EFailedWriteOnGuestsServerIsReported(t *testing.T) {
	l := newDiskLab(t, map[string]int{hostA: 80})
	l.replicated(32, 4)
	const sparse = labDir + "/sparse.img"
	l.image(hostA, sparse, 16, 0, 0)
	l.do(hostA, "guest", "add",
		l.file(labGuest("thin", "{path: "+sparse+", kind: local, size_mib: 16, replicate: false}")))
	l.await(hostA, "thin", "runs", labRuns)
	defer l.fill(hostA)()
	l.wrote(hostA, "vm", 10<<20, 0x22)
	if l.write(hostA, "thin", 10<<20, 0x22, writeLimit) {
		t.Fatal("a write to a sparse image on a full file system has succeeded")
	}
	if text := l.alarmedEverywhere(api.AlarmDiskErrors); !strings.Contains(text, "thin") || !strings.Contains(text, "is full") {
		t.Errorf("the alarm's text is %q; want the guest and the cause", text)
	}
	l.alarmedEverywhere(api.AlarmDiskFull)
}
