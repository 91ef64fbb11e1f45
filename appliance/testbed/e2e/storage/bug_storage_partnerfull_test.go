//go:build knownbugs

package storage

import (
	"os"
	"testing"
	"time"

	"bumpless/appliance/api"
)

// The file system of the replica's server is briefly full. The replica must either be marked stale or have every
// acknowledged write. The guest must not be restarted.
func TestE2EACopyThatCouldNotBeWrittenIsNotInSync(t *testing.T) {
	l := newDiskLab(t, map[string]int{hostB: 80})
	before := l.replicated(32, 4)
	l.wrote(hostA, "vm", 1<<20, 0x21)

	free := l.fill(hostB)
	first := l.write(hostA, "vm", 10<<20, 0x22, 15*time.Second) // a block that the sparse replica has not allocated yet
	free()
	time.Sleep(3 * time.Second)
	var jobs []map[string]any
	err := l.monitor(hostA, "vm", "query-jobs", nil, &jobs)
	l.logf("QEMU's jobs: %v %v", jobs, err)
	if g := l.await(hostA, "vm", "runs", labRuns); g.Epoch != before.Epoch {
		t.Errorf("the guest was restarted (epoch %d, then %d) because another server's disk was full",
			before.Epoch, g.Epoch)
	}
	time.Sleep(7 * time.Second)
	l.await(hostA, "vm", "has a replica in sync", labInSync)
	l.wrote(hostA, "vm", 1<<20, 0x23)
	l.do(hostA, "status")

	must(t, l.Bed.PowerCut(hostA))
	l.await(hostB, "vm", "fails over", labRuns)
	if first && !l.reads(hostB, "vm", 10<<20, 0x22) {
		t.Error("the write that met the full disk was acknowledged, and is lost")
	}
	if !l.reads(hostB, "vm", 1<<20, 0x23) {
		t.Error("a write that was acknowledged 10 s later is lost, although the replica was reported in sync")
	}
}

// An operator deletes the replica's file, mistaking it for a leftover of an earlier move.
func TestE2EACopyThatIsGoneIsNotInSync(t *testing.T) {
	l := newDiskLab(t, nil)
	l.replicated(16, 16)
	must(t, os.Remove(l.on(hostB, labDisk)))
	l.wrote(hostA, "vm", 0, 0x22)
	if _, is := l.becomes(hostA, "vm", 10*time.Second, labOld); !is {
		t.Error("the replica is reported in sync, but does not exist")
	}
	must(t, l.Bed.PowerCut(hostA))
	l.await(hostB, "vm", "is taken from host-a", func(g api.Guest) bool { return g.Owner != hostA })
	l.powerOn(hostA)
	if _, is := l.becomes(hostA, "vm", 20*time.Second, labRuns); !is {
		l.do(hostA, "explain", "vm")
		t.Error("host-a is back with every write, and the guest does not run")
	}
}
