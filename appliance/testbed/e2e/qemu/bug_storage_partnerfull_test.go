//go:build knownbugs

package qemu

import (
	"os"
	"testing"
	"time"

	"bumpless/appliance/api"
)

// The other server's file system is full for a moment. Either the log says that the copy is old, or
// the copy has every acknowledged write. The guest is not restarted for it.
func TestE2EACopyThatCouldNotBeWrittenIsNotInSync(t *testing.T) {
	l := newDiskLab(t, map[string]int{hostB: 80})
	before := l.replicated(32, 4)
	l.wrote(hostA, "vm", 1<<20, 0x21)

	free := l.fill(hostB)
	first := l.write(hostA, "vm", 10<<20, 0x22, 15*time.Second) // a block that the sparse copy does not have yet
	free()
	time.Sleep(3 * time.Second)
	var jobs []map[string]any
	err := l.monitor(hostA, "vm", "query-jobs", nil, &jobs)
	l.logf("QEMU's jobs: %v %v", jobs, err)
	if g := l.await(hostA, "vm", "runs", labRuns); g.Epoch != before.Epoch {
		t.Errorf("the guest was restarted (epoch %d, then %d) because another server's disk was full", before.Epoch, g.Epoch)
	}
	time.Sleep(7 * time.Second)
	l.await(hostA, "vm", "has a copy in sync", labInSync)
	l.wrote(hostA, "vm", 1<<20, 0x23)
	l.do(hostA, "status")

	must(t, l.Bed.PowerCut(hostA))
	l.await(hostB, "vm", "is taken over", labRuns)
	if first && !l.reads(hostB, "vm", 10<<20, 0x22) {
		t.Error("the write that met the full disk was acknowledged, and is lost")
	}
	if !l.reads(hostB, "vm", 1<<20, 0x23) {
		t.Error("a write that was acknowledged 10 s later, with a copy that was said to be in sync, is lost")
	}
}

// The copy's file is removed on the other server, where it looks like what a former stay has left.
func TestE2EACopyThatIsGoneIsNotInSync(t *testing.T) {
	l := newDiskLab(t, nil)
	l.replicated(16, 16)
	must(t, os.Remove(l.on(hostB, labDisk)))
	l.wrote(hostA, "vm", 0, 0x22)
	if _, is := l.becomes(hostA, "vm", 10*time.Second, labOld); !is {
		t.Error("the copy is said to be in sync, and there is none")
	}
	must(t, l.Bed.PowerCut(hostA))
	l.await(hostB, "vm", "is taken from host-a", func(g api.Guest) bool { return g.Owner != hostA })
	l.powerOn(hostA)
	if _, is := l.becomes(hostA, "vm", 20*time.Second, labRuns); !is {
		l.do(hostA, "explain", "vm")
		t.Error("host-a is back with every write, and the guest does not run")
	}
}
