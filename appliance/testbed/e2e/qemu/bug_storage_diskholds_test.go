//go:build knownbugs

// These pass: they are what holds.

package qemu

import (
	"os"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
)

// The other server is away, writes go on, the guest's server dies too, and the one with the old copy is
// back first. Then the power is cut while the copy is made anew.
func TestE2EAnOldCopyIsNeverStartedAndStaysWhole(t *testing.T) {
	l := newDiskLab(t, nil)
	l.replicated(64, 64)
	l.wrote(hostA, "vm", 63<<20, 0x21)
	must(t, l.Bed.PowerCut(hostB))
	l.wrote(hostA, "vm", 0, 0x22)
	must(t, l.Bed.PowerCut(hostA))
	l.powerOn(hostB)
	if _, is := l.becomes(hostB, "vm", 20*time.Second, labRuns); is {
		t.Fatal("the guest runs on the old copy")
	}
	l.do(hostB, "explain", "vm")
	for _, lan := range []string{LANA, LANB} {
		must(t, l.Bed.SetLink(hostB, lan, 50_000_000))
	}
	l.powerOn(hostA)
	l.await(hostA, "vm", "runs", labRuns)
	if !l.reads(hostA, "vm", 0, 0x22) {
		t.Error("a write is lost")
	}
	l.await(hostA, "vm", "is being copied", func(api.Guest) bool { return l.holds(hostB, labDisk+".copy", 4<<20) == 0x11 })
	must(t, l.Bed.PowerCut(hostA))
	l.await(hostB, "vm", "is proved stopped", func(g api.Guest) bool { return len(g.MayRun) == 0 })
	l.do(hostB, "guest", "use-replica", "vm")
	l.await(hostB, "vm", "runs", labRuns)
	if !l.reads(hostB, "vm", 0, 0x11) || !l.reads(hostB, "vm", 63<<20, 0x21) {
		t.Error("the old copy is not of one moment")
	}
	_, err := os.Stat(l.on(hostB, labDisk+".copy"))
	l.logf("the half copy is left: %v", err == nil)
}

// The power is cut during the first copy; later that of the whole site, and the other server is back first.
func TestE2EAHalfCopyIsNeverStartedAndABlackoutLosesNothing(t *testing.T) {
	l := newDiskLab(t, nil)
	for _, lan := range []string{LANA, LANB} {
		must(t, l.Bed.SetLink(hostB, lan, 50_000_000))
	}
	l.image(hostA, labDisk, 64, 64, 0x11)
	l.do(hostA, "guest", "add", l.file(labGuest("vm", labLocal(64, true))))
	l.await(hostA, "vm", "is being copied", func(api.Guest) bool { return l.holds(hostB, labDisk+".copy", 4<<20) == 0x11 })
	must(t, l.Bed.PowerCut(hostA))
	l.await(hostB, "vm", "is proved stopped", func(g api.Guest) bool { return len(g.MayRun) == 0 })
	if _, err := l.try(hostB, "guest", "use-replica", "vm"); err == nil {
		t.Fatal("half a copy is used")
	}
	for _, lan := range []string{LANA, LANB} {
		must(t, l.Bed.SetLink(hostB, lan, 1_000_000_000))
	}
	l.powerOn(hostA)
	l.await(hostA, "vm", "has a copy in sync", labInSync)
	for _, host := range []string{hostA, hostB} {
		must(t, l.Bed.Host(host).KillDaemon(within(t)))
		must(t, l.StartDaemon(host))
		l.wrote(hostA, "vm", 1<<20, 0x21)
		time.Sleep(3 * time.Second)
	}
	l.await(hostA, "vm", "has a copy in sync", labInSync)
	l.wrote(hostA, "vm", 63<<20, 0x22)
	l.blackout()
	l.powerOn(hostB, WitnessHost)
	l.await(hostB, "vm", "is taken over", labRuns)
	if !l.reads(hostB, "vm", 63<<20, 0x22) || !l.reads(hostB, "vm", 1<<20, 0x21) {
		t.Error("a write is lost")
	}
}
