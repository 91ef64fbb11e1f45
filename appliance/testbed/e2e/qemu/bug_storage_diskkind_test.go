//go:build knownbugs

package qemu

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

// The image was copied to the other server, and is said to be shared: each server has a file of its own.
func TestE2EAGuestIsNotTakenOverOnAnotherFileOfItsSharedDisksName(t *testing.T) {
	l := newDiskLab(t, nil)
	l.image(hostA, labDisk, 16, 16, 0x11)
	l.image(hostB, labDisk, 16, 16, 0x11)
	if _, err := l.try(hostA, "guest", "add", l.file(labGuest("vm", "{path: "+labDisk+", kind: shared}", "preferred_host: host-a"))); err != nil {
		return
	}
	l.await(hostA, "vm", "runs", labRuns)
	l.wrote(hostA, "vm", 0, 0x22)
	must(t, l.Bed.PowerCut(hostA))
	if _, is := l.becomes(hostB, "vm", 25*time.Second, labRuns); is && !l.reads(hostB, "vm", 0, 0x22) {
		t.Error("the guest runs on another disk, without a word")
	}
}

// A disk is said to be local, and both servers reach it, as on NFS. A move that fails leaves the
// guest as it was.
func TestE2EAFailedMoveDoesNotDestroyALocalDiskThatBothServersReach(t *testing.T) {
	l := newDiskLab(t, nil)
	path := filepath.Join(l.Options().Dir, "nfs.img") // the test bed's hosts see the same folders
	l.image(hostA, path, 16, 16, 0x11)
	if _, err := l.try(hostA, "guest", "add", l.file(labGuest("vm", "{path: "+path+", kind: local, size_mib: 16}", "preferred_host: host-a"))); err != nil {
		return
	}
	l.await(hostA, "vm", "runs", labRuns)
	// The site's program says no when it is asked the second time, right before the stop.
	must(t, os.WriteFile(l.HookPath(), []byte("#!/bin/sh\nexit 1\n"), 0o700))
	if _, err := l.try(hostA, "move", "vm", hostB); err == nil {
		t.Fatal("the move did not fail; what was tested?")
	}
	l.await(hostA, "vm", "runs", labRuns)
	l.wrote(hostA, "vm", 1<<20, 0x22)
	l.do(hostA, "restart", "vm", "--now")
	time.Sleep(2 * time.Second)
	l.await(hostA, "vm", "runs", labRuns)
	l.logf("what the disk began with is there: %v", l.reads(hostA, "vm", 8<<20, 0x11))
	if !l.reads(hostA, "vm", 1<<20, 0x22) {
		t.Error("the guest's disk was replaced while it ran: what it wrote is gone")
	}
}

// The other server has files of its owner: one at the disk's path, and one with a usual name beside it.
// No file is destroyed that the program has not made.
func TestE2EACopyDestroysNoFileThatItHasNotMade(t *testing.T) {
	l := newDiskLab(t, nil)
	theirs := []string{labDisk, labDisk + ".copy"}
	for _, path := range theirs {
		l.image(hostB, path, 1, 1, 0x77)
	}
	l.image(hostA, labDisk, 16, 16, 0x11)
	if _, err := l.try(hostA, "guest", "add", l.file(labGuest("vm", labLocal(16, true), "preferred_host: host-a"))); err != nil {
		return
	}
	l.becomes(hostA, "vm", 20*time.Second, labInSync)
	for _, path := range theirs {
		if got := l.holds(hostB, path, 0); got != 0x77 {
			t.Errorf("%s of host-b is destroyed (its first byte: %#x), and nobody was told", path, got)
		}
	}
}
