//go:build knownbugs

package storage

import (
	"os"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
)

// After a total power failure the guest's server returns without its data disk. The other server has every write,
// so the guest must run there. An empty image, created as `doctor` advises, must never replace that replica.
func TestE2EAServerWithoutItsDiskDoesNotKeepTheGuestFromItsCopy(t *testing.T) {
	l := newDiskLab(t, nil)
	l.replicated(16, 16)
	l.wrote(hostA, "vm", 1<<20, 0x22)
	l.blackout()
	must(t, os.Remove(l.on(hostA, labDisk)))
	l.powerOn(hostA, hostB, WitnessHost)
	if _, is := l.becomes(hostB, "vm", 25*time.Second, labRuns); is {
		return
	}
	t.Error("the guest does not run, although host-b has all that it wrote")
	l.do(hostB, "explain", "vm")
	_, _ = l.try(hostB, "guest", "use-replica", "vm")

	l.tool("qemu-img", "create", "-q", "-f", "raw", l.on(hostA, labDisk), "16M")
	l.becomes(hostA, "vm", 40*time.Second, labInSync)
	if got := l.holds(hostB, labDisk, 1<<20); got != 0x22 {
		t.Errorf("host-b's replica has %#x where 0x22 was written; the empty image replaced the only good data", got)
	}
}

// The guest's server returns with an outdated image, as after a restore from a backup.
func TestE2EAnOldImageDoesNotOverwriteTheCopyThatIsInSync(t *testing.T) {
	l := newDiskLab(t, nil)
	l.replicated(16, 16)
	l.wrote(hostA, "vm", 1<<20, 0x22)
	l.blackout()
	l.image(hostA, labDisk, 16, 16, 0x11)
	l.powerOn(hostA, hostB, WitnessHost)
	if _, is := l.becomes(hostA, "vm", 25*time.Second, labRuns); is && !l.reads(hostA, "vm", 1<<20, 0x22) {
		t.Error("the guest runs on an outdated image, and there was no warning")
		l.becomes(hostA, "vm", 20*time.Second, labInSync)
	}
	if got := l.holds(hostB, labDisk, 1<<20); got != 0x22 {
		t.Errorf("host-b's replica has %#x where 0x22 was written; the outdated image overwrote it", got)
	}
}

// After a failover the guest is exported, removed and added again. Its definition still prefers the first server,
// which has an outdated image.
func TestE2EAReplicatedGuestThatIsAddedAgainKeepsWhatItWroteLast(t *testing.T) {
	l := newDiskLab(t, nil)
	l.replicated(16, 16)
	must(t, l.Bed.PowerCut(hostA))
	l.await(hostB, "vm", "fails over", labRuns)
	l.wrote(hostB, "vm", 1<<20, 0x22)
	l.do(hostB, "stop", "vm", "--now")
	l.powerOn(hostA)
	l.await(hostA, "vm", "is off", labOff)
	exported := l.do(hostB, "guest", "export", "vm")
	l.do(hostB, "guest", "remove", "vm")
	if _, err := l.try(hostB, "guest", "add", l.file(exported)); err != nil {
		return
	}
	l.await(hostB, "vm", "has a replica in sync", labInSync)
	if a, b := l.holds(hostA, labDisk, 1<<20), l.holds(hostB, labDisk, 1<<20); a != 0x22 || b != 0x22 {
		t.Errorf("the servers have %#x and %#x where 0x22 was written last", a, b)
	}
}

// An operator repairs a stopped guest's image on its server, then starts the guest.
func TestE2EWhatWasDoneToAStoppedGuestsImageIsNotOverwritten(t *testing.T) {
	l := newDiskLab(t, nil)
	l.replicated(16, 16)
	l.do(hostA, "stop", "vm", "--now")
	l.await(hostA, "vm", "is off", labOff)
	l.image(hostA, labDisk, 16, 16, 0x33) // as from a backup
	l.do(hostA, "guest", "edit", "vm", l.file(labGuest("vm", labLocal(16, true), "preferred_host: host-b")))
	l.do(hostA, "start", "vm")
	g := l.await(hostA, "vm", "has a replica in sync", func(g api.Guest) bool { return g.Owner != "" && labInSync(g) })
	if !l.reads(g.Owner, "vm", 0, 0x33) {
		t.Errorf("the guest runs on %s with the old disk content; host-a's image now has %#x, not 0x33",
			g.Owner, l.holds(hostA, labDisk, 0))
	}
}
