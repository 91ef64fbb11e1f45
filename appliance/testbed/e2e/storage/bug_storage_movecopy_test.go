//go:build knownbugs

package storage

import (
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
)

// The guest's server dies during a move to the server with the in-sync replica, as a failing server may while it is
// evacuated. The guest must fail over with all its writes.
func TestE2EAMoveDoesNotDestroyTheCopyThatIsInSync(t *testing.T) {
	l := newDiskLab(t, nil)
	l.replicated(64, 64)
	const last = 63 << 20
	l.wrote(hostA, "vm", last, 0x22)
	for _, lan := range []string{LANA, LANB} { // slow the links, so that even a small disk takes a while to transfer
		must(t, l.Bed.SetLink(hostB, lan, 50_000_000))
	}
	_, err := api.Move.Call(within(t), l.Client(hostA), api.MoveRequest{Guest: "vm", To: hostB})
	must(t, err)
	l.becomes(hostA, "vm", 3*time.Second, func(g api.Guest) bool { return g.MovePhase == "ready" })
	time.Sleep(time.Second)
	must(t, l.Bed.PowerCut(hostA))
	l.logf("host-b's image has %#x where 0x22 was written", l.holds(hostB, labDisk, last))

	if _, is := l.becomes(hostB, "vm", 30*time.Second, labRuns); !is {
		l.do(hostB, "explain", "vm")
		_, err := l.try(hostB, "guest", "use-replica", "vm")
		t.Fatalf("the guest did not fail over; use-replica is refused: %v", err != nil)
	}
	if !l.reads(hostB, "vm", last, 0x22) {
		t.Error("an acknowledged write is lost")
	}
}
