//go:build knownbugs

package storage

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

// The disk is declared shared, but the image was only copied, so each server has its own file.
func TestE2EAGuestIsNotTakenOverOnAnotherFileOfItsSharedDisksName(t *testing.T) {
	l := newDiskLab(t, nil)
	l.image(hostA, labDisk, 16, 16, 0x11)
	l.image(hostB, labDisk, 16, 16, 0x11)
	if _, err := l.try(hostA, "guest", "add",
		l.file(labGuest("vm", "{path: "+labDisk+", kind: shared}", "preferred_host: host-a"))); err != nil {
		return
	}
	l.await(hostA, "vm", "runs", labRuns)
	l.wrote(hostA, "vm", 0, 0x22)
	must(t, l.Bed.PowerCut(hostA))
	if _, is := l.becomes(hostB, "vm", 25*time.Second, labRuns); is && !l.reads(hostB, "vm", 0, 0x22) {
		t.Error("the guest runs on a different disk, and there was no warning")
	}
}

// The disk is declared local, but both servers see the same file, as on NFS. A failed move must not damage it.
func TestE2EAFailedMoveDoesNotDestroyALocalDiskThatBothServersReach(t *testing.T) {
	l := newDiskLab(t, nil)
	path := filepath.Join(l.Options().Dir, "nfs.img") // the test bed's hosts see the same folders
	l.image(hostA, path, 16, 16, 0x11)
	if _, err := l.try(hostA, "guest", "add",
		l.file(labGuest("vm", "{path: "+path+", kind: local, size_mib: 16}", "preferred_host: host-a"))); err != nil {
		return
	}
	l.await(hostA, "vm", "runs", labRuns)
	// The before_stop program rejects the move just before the guest would be stopped.
	must(t, os.WriteFile(l.HookPath(), []byte("#!/bin/sh\nexit 1\n"), 0o700))
	if _, err := l.try(hostA, "move", "vm", hostB); err == nil {
		t.Fatal("the move succeeded, so the test proves nothing")
	}
	l.await(hostA, "vm", "runs", labRuns)
	l.wrote(hostA, "vm", 1<<20, 0x22)
	l.do(hostA, "restart", "vm", "--now")
	time.Sleep(2 * time.Second)
	l.await(hostA, "vm", "runs", labRuns)
	l.logf("the disk still has its initial content: %v", l.reads(hostA, "vm", 8<<20, 0x11))
	if !l.reads(hostA, "vm", 1<<20, 0x22) {
		t.Error("the guest's disk was replaced while it ran: what it wrote is gone")
	}
}

// The replica's server has unrelated files at the disk's path and at the same path plus ".copy".
// Bumpless must not destroy a file that it did not create.
func TestE2EACopyDestroysNoFileThatItHasNotMade(t *testing.T) {
	l := newDiskLab(t, nil)
	theirs := []string{labDisk, labDisk + ".copy"}
	for _, path := range theirs {
		l.image(hostB, path, 1, 1, 0x77)
	}
	l.image(hostA, labDisk, 16, 16, 0x11)
	if _, err := l.try(hostA, "guest", "add",
		l.file(labGuest("vm", labLocal(16, true), "preferred_host: host-a"))); err != nil {
		return
	}
	l.becomes(hostA, "vm", 20*time.Second, labInSync)
	for _, path := range theirs {
		if got := l.holds(hostB, path, 0); got != 0x77 {
			t.Errorf("%s on host-b was overwritten without warning (first byte: %#x)", path, got)
		}
	}
}
