//go:build knownbugs

package storage

import (
	"strings"
	"testing"
)

// The qcow2 image has a backing file and an internal snapshot, like those that libvirt creates.
func TestE2EFailoverKeepsImageSnapshotsOrWarns(t *testing.T) {
	l := newDiskLab(t, nil)
	l.image(hostA, labDir+"/base.img", 16, 16, 0x11)
	l.tool("qemu-img", "create", "-q", "-f", "qcow2", "-b", "base.img", "-F", "raw", l.on(hostA, labDisk), "16M")
	l.tool("qemu-img", "snapshot", "-c", "commissioned", l.on(hostA, labDisk))
	output, err := l.try(hostA, "guest", "add",
		l.file(labGuest("vm", "{path: "+labDisk+", kind: local, format: qcow2, size_mib: 16, replicate: true}")))
	if err != nil {
		return
	}
	l.await(hostA, "vm", "has a replica in sync", labInSync)
	must(t, l.Bed.PowerCut(hostA))
	l.await(hostB, "vm", "fails over", labRuns)
	if !l.reads(hostB, "vm", 8<<20, 0x11) {
		t.Error("what the backing file held is lost")
	}
	l.powerOn(hostA)
	l.await(hostB, "vm", "has a replica in sync", labInSync)
	kept := l.tool("qemu-img", "snapshot", "-U", "-l", l.on(hostA, labDisk)) + l.tool("qemu-img", "snapshot",
		"-U", "-l", l.on(hostB, labDisk))
	if !strings.Contains(kept, "commissioned") && !strings.Contains(output, "snapshot") {
		t.Error("the image's snapshot is on neither server, and there was no warning")
	}
}
