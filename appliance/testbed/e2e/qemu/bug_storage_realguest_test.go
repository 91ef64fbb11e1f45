//go:build knownbugs

// A whole QEMU, and a booted guest that writes to its disk and counts what was acknowledged.

package qemu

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

func wholeQEMU(o *ClusterOptions) { o.QEMU = "" }

// addWriter adds the protection guest as vm, on host-a. When it has booted it writes each blank block
// of its disk's first usedMiB once, and then 50 blocks a second, each with a flush.
func (l *diskLab) addWriter(usedMiB int, more string) (ref string) {
	s := protection.Defaults()
	s.DiskMiB, s.Dirty, s.VerifyPassMs = usedMiB, nil, 20_000
	l.do(hostA, "guest", "add", l.file(fmt.Sprintf("name: vm\nmemory_mib: 160\nbudget_ms: 1200\nkernel: %s\ninitrd: %s\ncmdline: %q\nmac: 52:54:00:00:03:01\npreferred_host: host-a\n%s\n",
		guestFile(l.t, "guest-vmlinuz"), guestFile(l.t, "guest-initrd"), BootLine+" "+s.CommandLine(), more)))
	return s.GocbRef
}

// writersImage is blank where the guest writes, and has 0x11 in all the rest.
func (l *diskLab) writersImage(path string, sizeMiB, usedMiB int) {
	l.image(hostA, path, sizeMiB, sizeMiB, 0x11)
	f, err := os.OpenFile(l.on(hostA, path), os.O_WRONLY, 0)
	must(l.t, err)
	defer f.Close()
	_, err = f.Write(make([]byte, usedMiB<<20))
	must(l.t, err)
}

// writing waits until the guest tells of its disk.
func (l *diskLab) writing(ref string) Sighting {
	l.t.Helper()
	from := time.Now()
	s, err := l.Observer.Wait(ref, 90*time.Second, func(s Sighting) bool { return s.At.After(from) && s.Report.DiskWritten > 0 })
	must(l.t, err)
	l.logf("boot %x on %s: %d writes, %d errors", s.Report.BootID, s.Source, s.Report.DiskWritten, s.Report.DiskCorrupt)
	return s
}

// keptItsWrites: at its next boot the guest finds all that was acknowledged before.
func (l *diskLab) keptItsWrites(ref string, before Sighting) {
	l.t.Helper()
	back, err := l.Observer.Wait(ref, 90*time.Second, func(s Sighting) bool {
		return s.At.After(before.At) && s.Report.BootID != before.Report.BootID && s.Report.DiskWritten > 0
	})
	must(l.t, err)
	l.logf("%d writes were acknowledged on %s; the next boot, on %s, counts %d", before.Report.DiskWritten, before.Source, back.Source, back.Report.DiskWritten)
	if back.Report.DiskWritten < before.Report.DiskWritten {
		l.t.Errorf("at least %d acknowledged writes are lost", before.Report.DiskWritten-back.Report.DiskWritten)
	}
}

// The other server's file system is full while the guest writes blocks that the sparse copy does not
// have yet. The guest goes on, and a copy that is said to be in sync later has every write.
func TestE2EABootedGuestOutlivesAFullDiskOfTheOtherServer(t *testing.T) {
	const sizeMiB = 32
	l := newDiskLab(t, map[string]int{hostB: 80}, wholeQEMU)
	l.image(hostA, labDisk, sizeMiB, 0, 0)
	ref := l.addWriter(sizeMiB, "disks: ["+labLocal(sizeMiB, true)+"]")
	before := l.await(hostA, "vm", "has a copy in sync", labInSync)
	free := l.fill(hostB)
	if l.holds(hostB, labDisk, sizeMiB<<20-protection.BlockSize+8) != 0 { // the last block's sequence number
		t.Fatal("the guest has written all of its disk already; what was tested?")
	}
	l.writing(ref)
	free()
	time.Sleep(10 * time.Second)
	var jobs []map[string]any
	err := l.monitor(hostA, "vm", "query-jobs", nil, &jobs)
	l.logf("QEMU's jobs: %v %v", jobs, err)
	l.do(hostA, "status")
	l.do(hostA, "events")
	if g := l.await(l.writing(ref).Source, "vm", "has a copy in sync", labInSync); g.Epoch != before.Epoch {
		t.Errorf("the guest was restarted (epoch %d, then %d) because another server's disk was full", before.Epoch, g.Epoch)
	}
	last := l.writing(ref)
	must(t, l.Bed.PowerCut(last.Source))
	blank := 0
	for at := int64(0); at < sizeMiB<<20; at += protection.BlockSize {
		if l.holds(hostB, labDisk, at+8) == 0 {
			blank++
		}
	}
	if blank > 0 { // the next boot writes them anew, and counts them
		t.Errorf("%d blocks of the copy that was in sync are blank; the guest has written them all", blank)
	}
	l.keptItsWrites(ref, last)
}

// The guest is moved to the server that has its copy in sync, and its own server dies meanwhile.
func TestE2EABootedGuestIsTakenOverWhenItsServerDiesInAMoveToItsCopy(t *testing.T) {
	const sizeMiB, usedMiB = 256, 4
	l := newDiskLab(t, nil, wholeQEMU)
	l.writersImage(labDisk, sizeMiB, usedMiB)
	ref := l.addWriter(usedMiB, "disks: ["+labLocal(sizeMiB, true)+"]")
	l.writing(ref)
	l.await(hostA, "vm", "has a copy in sync", labInSync)
	l.logf("before the move host-b's image ends with %#x", l.holds(hostB, labDisk, sizeMiB<<20-1))
	_, err := api.Move.Call(within(t), l.Client(hostA), api.MoveRequest{Guest: "vm", To: hostB})
	must(t, err)
	l.becomes(hostA, "vm", 3*time.Second, func(g api.Guest) bool { return g.MovePhase == "ready" })
	time.Sleep(500 * time.Millisecond)
	last := l.writing(ref)
	g, _ := l.becomes(hostA, "vm", 0, labRuns)
	must(t, l.Bed.PowerCut(hostA))
	l.logf("the power is cut in phase %q of move %q; host-b's image ends with %#x", g.MovePhase, g.Move, l.holds(hostB, labDisk, sizeMiB<<20-1))

	if _, is := l.becomes(hostB, "vm", 30*time.Second, labRuns); !is {
		l.do(hostB, "explain", "vm")
		_, err := l.try(hostB, "guest", "use-replica", "vm")
		t.Fatalf("the guest is not taken over; use-replica is refused: %v", err != nil)
	}
	l.keptItsWrites(ref, last)
}

// A disk is said to be local, and both servers reach it, as on NFS. However a move ends, the guest's
// next boot finds its disk. After a move that is made this holds today.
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
				l.t.Fatal("the move did not fail; what was tested?")
			}
		}},
		{"DestinationDiesWhileTheDiskIsSent", func(l *diskLab) {
			for _, lan := range []string{LANA, LANB} { // so that a small disk takes a while
				must(l.t, l.Bed.SetLink(hostB, lan, 50_000_000))
			}
			if _, err := api.Move.Call(within(l.t), l.Client(hostA), api.MoveRequest{Guest: "vm", To: hostB}); err != nil {
				return
			}
			l.becomes(hostA, "vm", 3*time.Second, func(g api.Guest) bool { return g.MovePhase == "ready" })
			time.Sleep(time.Second)
			must(l.t, l.Bed.PowerCut(hostB))
			l.await(hostA, "vm", "runs, and its move has ended", labRuns)
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			l := newDiskLab(t, nil, wholeQEMU)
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
