//go:build knownbugs

// These tests use real QEMU and a booted guest that writes to its disk and counts the acknowledged writes.

package storage

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/protection"
)

// The file system of the replica's server is full while the guest writes blocks that the sparse replica has not
// allocated. The guest must keep running, and a replica that is later reported in sync must have every write.
func TestE2EABootedGuestOutlivesAFullDiskOfTheOtherServer(t *testing.T) {
	const sizeMiB = 32
	l := newDiskLab(t, map[string]int{hostB: 80})
	l.image(hostA, labDisk, sizeMiB, 0, 0)
	ref := l.addWriter(sizeMiB, "disks: ["+labLocal(sizeMiB, true)+"]")
	before := l.await(hostA, "vm", "has a replica in sync", labInSync)
	free := l.fill(hostB)
	if l.holds(hostB, labDisk, sizeMiB<<20-protection.BlockSize+8) != 0 { // the last block's sequence number
		t.Fatal("the guest has already written its entire disk, so the test proves nothing")
	}
	l.writing(ref)
	free()
	time.Sleep(10 * time.Second)
	var jobs []map[string]any
	err := l.monitor(hostA, "vm", "query-jobs", nil, &jobs)
	l.logf("QEMU's jobs: %v %v", jobs, err)
	l.do(hostA, "status")
	l.do(hostA, "events")
	if g := l.await(l.writing(ref).Source, "vm", "has a replica in sync", labInSync); g.Epoch != before.Epoch {
		t.Errorf("the guest was restarted (epoch %d, then %d) because another server's disk was full",
			before.Epoch, g.Epoch)
	}
	last := l.writing(ref)
	must(t, l.Bed.PowerCut(last.Source))
	blank := 0
	for at := int64(0); at < sizeMiB<<20; at += protection.BlockSize {
		if l.holds(hostB, labDisk, at+8) == 0 {
			blank++
		}
	}
	if blank > 0 { // check now, because the guest's next boot would rewrite blank blocks
		t.Errorf("%d blocks of the in-sync replica are blank, although the guest wrote them", blank)
	}
	l.keptItsWrites(ref, last)
}

// The guest's server dies during a move to the server with the in-sync replica.
func TestE2EABootedGuestIsTakenOverWhenItsServerDiesInAMoveToItsCopy(t *testing.T) {
	const sizeMiB, usedMiB = 256, 4
	l := newDiskLab(t, nil)
	l.writersImage(labDisk, sizeMiB, usedMiB)
	ref := l.addWriter(usedMiB, "disks: ["+labLocal(sizeMiB, true)+"]")
	l.writing(ref)
	l.await(hostA, "vm", "has a replica in sync", labInSync)
	l.logf("before the move host-b's image ends with %#x", l.holds(hostB, labDisk, sizeMiB<<20-1))
	_, err := api.Move.Call(within(t), l.Client(hostA), api.MoveRequest{Guest: "vm", To: hostB})
	must(t, err)
	l.becomes(hostA, "vm", 3*time.Second, func(g api.Guest) bool { return g.MovePhase == "ready" })
	time.Sleep(500 * time.Millisecond)
	last := l.writing(ref)
	g, _ := l.becomes(hostA, "vm", 0, labRuns)
	must(t, l.Bed.PowerCut(hostA))
	l.logf("the power is cut in phase %q of move %q; host-b's image ends with %#x",
		g.MovePhase, g.Move, l.holds(hostB, labDisk, sizeMiB<<20-1))

	if _, is := l.becomes(hostB, "vm", 30*time.Second, labRuns); !is {
		l.do(hostB, "explain", "vm")
		_, err := l.try(hostB, "guest", "use-replica", "vm")
		t.Fatalf("the guest did not fail over; use-replica is refused: %v", err != nil)
	}
	l.keptItsWrites(ref, last)
}

// The disk is declared local, but both servers see the same file, as on NFS. However a move ends, the guest's next
// boot must find its data. The case of a successful move already passes.
func TestE2EABootedGuestKeepsALocalDiskThatBothServersReach(t *testing.T) {
	const sizeMiB, usedMiB = 64, 4
	for _, tt := range []struct {
		name string
		move func(*diskLab)
	}{
		{"Made", func(l *diskLab) { l.do(hostA, "move", "vm", hostB) }},
		{"RefusedBeforeTheStop", func(l *diskLab) {
			must(l.t, os.WriteFile(l.HookPath(), []byte("#!/bin/sh\nexit 1\n"), 0o700))
			if _, err := l.try(hostA, "move", "vm", hostB); err == nil {
				l.t.Fatal("the move succeeded, so the test proves nothing")
			}
		}},
		{"DestinationDiesWhileTheDiskIsSent", func(l *diskLab) {
			// slow the links, so that even a small disk takes a while to transfer
			for _, lan := range []string{LANA, LANB} {
				must(l.t, l.Bed.SetLink(hostB, lan, 50_000_000))
			}
			if _, err := api.Move.Call(within(l.t), l.Client(hostA),
				api.MoveRequest{Guest: "vm", To: hostB}); err != nil {
				return
			}
			l.becomes(hostA, "vm", 3*time.Second, func(g api.Guest) bool { return g.MovePhase == "ready" })
			time.Sleep(time.Second)
			must(l.t, l.Bed.PowerCut(hostB))
			l.await(hostA, "vm", "runs, and its move has ended", labRuns)
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			l := newDiskLab(t, nil)
			path := filepath.Join(l.Options().Dir, "nfs.img") // the test bed's hosts see the same folders
			l.writersImage(path, sizeMiB, usedMiB)
			ref := l.addWriter(usedMiB, fmt.Sprintf("disks: [{path: %s, kind: local, size_mib: %d}]", path, sizeMiB))
			l.writing(ref)
			tt.move(l)
			time.Sleep(6 * time.Second)
			last := l.writing(ref)
			l.do(hostA, "status")
			l.do(hostA, "restart", "vm", "--now")
			l.keptItsWrites(ref, last)
			image, err := os.ReadFile(path)
			must(t, err)
			if lost := (sizeMiB-usedMiB)<<20 - bytes.Count(image[usedMiB<<20:], []byte{0x11}); lost > 0 {
				t.Errorf("%d of the %d MiB that the disk came with are gone", lost>>20, sizeMiB-usedMiB)
			}
		})
	}
}
