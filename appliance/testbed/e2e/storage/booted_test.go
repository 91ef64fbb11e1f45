// These tests use a booted guest that writes to its disk and publishes the number of acknowledged writes.

package storage

import (
	"bytes"
	"errors"
	"os"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
)

// writesMore waits until the guest has completed 20 more writes.
func (l *diskLab) writesMore(ref string) Sighting {
	l.t.Helper()
	first := l.writing(ref)
	s, err := l.Observer.Wait(ref, time.Minute, func(s Sighting) bool {
		return s.Report.DiskWritten >= first.Report.DiskWritten+20
	})
	must(l.t, err)
	return s
}

// startSlowMove requests a move to host-b over slow links, and waits until memory is being sent.
func (l *diskLab) startSlowMove() {
	l.t.Helper()
	must(l.t, e2e.BothLANs(hostB, func(host, lan string) error { return l.Bed.SetLink(host, lan, 10_000_000) }))
	_, err := api.Move.Call(within(l.t), l.Client(hostA), api.MoveRequest{Guest: "vm", To: hostB})
	must(l.t, err)
	l.await(hostA, "vm", "is being moved", func(g api.Guest) bool { return g.MovePhase == "ready" })
}

// First the file system of the replica's server is full while the guest writes blocks for the first time. The guest
// must not notice. Then the guest's server dies during a move to the replica, which must have every write.
func TestE2EBootedGuestOutlivesAFullReplicaDiskAndAPowerCutInAMove(t *testing.T) {
	const sizeMiB = 32 // the guest needs 7 minutes to write every block
	l := newDiskLab(t, map[string]int{hostB: 80})
	l.image(hostA, labDisk, sizeMiB, 0, 0)
	ref := l.addWriter(sizeMiB, "disks: ["+labLocal(sizeMiB, true)+"]")
	l.await(hostA, "vm", "has a replica in sync", labInSync)
	first := l.writing(ref)
	free := l.fill(hostB)
	l.writesMore(ref)
	free()
	l.await(hostA, "vm", "has a replica in sync", labInSync)

	last := l.writesMore(ref)
	if last.Report.BootID != first.Report.BootID || last.Report.DiskCorrupt > 0 || last.Source != hostA {
		t.Fatalf("the guest on %s reports %+v; want its first boot on host-a, without errors", last.Source, last.Report)
	}
	l.startSlowMove()
	must(t, l.Bed.PowerCut(hostA))
	l.await(hostB, "vm", "fails over", labRuns)
	l.keptItsWrites(ref, last)
}

// The disk is declared local. After the guest was added, both servers get the same folder, as from an NFS mount. The
// site may refuse a move. However a move ends, the guest's next boot must find its data.
func TestE2EBootedGuestKeepsALocalDiskThatBothServersReach(t *testing.T) {
	const sizeMiB, usedMiB = 64, 4
	l := newDiskLab(t, nil)
	l.writersImage(labDisk, sizeMiB, usedMiB)
	ref := l.addWriter(usedMiB, "disks: ["+labLocal(sizeMiB, false)+"]")
	l.writing(ref)
	folder, err := os.Readlink(l.on(hostA, labDir))
	must(t, err)
	must(t, errors.Join(os.Remove(l.on(hostB, labDir)), os.Symlink(folder, l.on(hostB, labDir))))

	hook, err := os.ReadFile(l.HookPath())
	must(t, err)
	must(t, os.WriteFile(l.HookPath(), []byte("#!/bin/sh\nexit 1\n"), 0o700))
	if _, err := l.try(hostA, "guest", "move", "vm", hostB); err == nil {
		t.Fatal("the move succeeded, although the hook rejects it")
	}
	must(t, os.WriteFile(l.HookPath(), hook, 0o700))
	l.await(hostA, "vm", "runs", labRuns)

	if _, err := l.try(hostA, "guest", "move", "vm", hostB, "--no-wait"); err == nil {
		time.Sleep(time.Second)
		must(t, l.Bed.PowerCut(hostB))
		l.powerOn(hostB)
		e2e.AwaitMember(t, l.Cluster, hostB)
	}
	l.await(hostA, "vm", "has no move", func(g api.Guest) bool { return g.Move == "" })
	_, _ = l.try(hostA, "guest", "move", "vm", hostB)

	last := l.writesMore(ref)
	l.do(hostA, "guest", "restart", "vm", "--now")
	l.keptItsWrites(ref, last)
	image, err := os.ReadFile(l.on(hostA, labDisk))
	must(t, err)
	if lost := (sizeMiB-usedMiB)<<20 - bytes.Count(image[usedMiB<<20:], []byte{0x11}); lost > 0 {
		t.Errorf("%d of the %d MiB that the disk came with are gone", lost>>20, sizeMiB-usedMiB)
	}
}
