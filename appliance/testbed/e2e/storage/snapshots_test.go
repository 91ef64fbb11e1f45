package storage

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
)

// awaitSnapshotFiles waits until a host has n snapshots of labDisk.
func (l *diskLab) awaitSnapshotFiles(host string, n int) {
	l.t.Helper()
	for end := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
		files, _ := filepath.Glob(l.on(host, labDisk+".snapshots/vm/*.raw"))
		if len(files) == n {
			return
		}
		if time.Now().After(end) {
			l.t.Fatalf("%s has the snapshots %q; want %d", host, files, n)
		}
	}
}

// restored restores a snapshot and starts the guest, which must then have the byte fill at offset 0.
func (l *diskLab) restored(host, name string, fill byte) {
	l.t.Helper()
	l.do(host, "stop", "vm", "--now")
	l.await(host, "vm", "is off", labOff)
	l.do(host, "guest", "restore", "vm", name)
	l.do(host, "start", "vm")
	l.await(host, "vm", "runs", labRuns)
	if !l.reads(host, "vm", 0, fill) {
		l.t.Errorf("the disk does not have the content of snapshot %s", name)
	}
}

// The image has a backing file, and a snapshot of its vendor inside.
func TestE2ESnapshotsSurviveAFailover(t *testing.T) {
	l := newDiskLab(t, nil)
	l.image(hostA, labDir+"/base.img", 16, 16, 0x11)
	image := l.on(hostA, labDisk)
	l.tool("qemu-img", "create", "-q", "-f", "qcow2", "-b", "base.img", "-F", "raw", image, "16M")
	l.tool("qemu-img", "snapshot", "-c", "commissioned", image)
	l.do(hostA, "guest", "add", l.file(labGuest("vm",
		"{path: "+labDisk+", kind: local, format: qcow2, size_mib: 16, replicate: true}", "preferred_host: host-a")))
	l.await(hostA, "vm", "has a replica in sync", labInSync)
	l.wrote(hostA, "vm", 0, 0x22)
	l.do(hostB, "guest", "snapshot", "vm", "before")
	l.wrote(hostA, "vm", 0, 0x33)
	l.do(hostB, "guest", "snapshot", "vm", "spare")
	l.wrote(hostA, "vm", 0, 0x44)

	must(t, l.Bed.PowerCut(hostA))
	l.await(hostB, "vm", "fails over", labRuns)
	if !l.reads(hostB, "vm", 0, 0x44) || !l.reads(hostB, "vm", 8<<20, 0x11) {
		t.Error("a write or the content of the backing file is lost")
	}
	l.restored(hostB, "commissioned", 0x11)
	l.restored(hostB, "before", 0x22)
	l.do(hostB, "guest", "remove-snapshot", "vm", "spare")

	l.powerOn(hostA)
	l.await(hostB, "vm", "has a replica in sync", labInSync)
	l.awaitSnapshotFiles(hostA, 2)
	if out := l.do(hostA, "guest", "snapshots", "vm"); strings.Contains(out, "spare") {
		t.Errorf("the removed snapshot has returned with host-a: %s", out)
	}
}

// The replica must not count as current after a restore, and must get the restored data.
func TestE2ERestoredSnapshotReachesTheReplica(t *testing.T) {
	l := newDiskLab(t, nil)
	l.replicated(16, 4)
	l.do(hostA, "stop", "vm", "--now")
	l.await(hostA, "vm", "is off", labOff)
	l.do(hostB, "guest", "snapshot", "vm", "off")
	l.do(hostA, "start", "vm")
	l.await(hostA, "vm", "runs with a replica in sync", func(g api.Guest) bool { return labRuns(g) && labInSync(g) })
	l.wrote(hostA, "vm", 0, 0x22)
	l.wrote(hostA, "vm", 8<<20, 0x22)
	l.restored(hostA, "off", 0x11)
	l.await(hostA, "vm", "has a replica in sync", labInSync)
	if first, hole := l.holds(hostB, labDisk, 0), l.holds(hostB, labDisk, 8<<20); first != 0x11 || hole != 0 {
		t.Errorf("the replica has %#x and %#x; want 0x11 and 0, as in the snapshot", first, hole)
	}
}

// The guest has no replica, so after the move its former server has no part in its disks any more.
func TestE2ESnapshotThatCannotBeCopiedFollowsTheMove(t *testing.T) {
	l := newDiskLab(t, nil)
	l.image(hostA, labDisk, 16, 4, 0x11)
	l.do(hostA, "guest", "add", l.file(labGuest("vm", labLocal(16, false), "preferred_host: host-a")))
	l.await(hostA, "vm", "runs", labRuns)
	l.do(hostA, "guest", "snapshot", "vm", "before")
	l.image(hostB, labDisk+".snapshots", 0, 0, 0) // a file in the place of the folder
	l.moved(hostB)
	must(t, os.Remove(l.on(hostB, labDisk+".snapshots")))
	l.awaitSnapshotFiles(hostB, 1)
}
