package storage

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"bumpless/appliance/api"
	. "bumpless/appliance/testbed"
	"bumpless/appliance/testbed/e2e"
)

// sent returns how many MiB both servers have sent so far.
func (l *diskLab) sent() float64 {
	a, _ := l.Bed.LinkBytes(hostA)
	b, _ := l.Bed.LinkBytes(hostB)
	return float64(a+b) / (1 << 20)
}

// rewrite fills a range of the guest's disk with one byte, as the guest would.
func (l *diskLab) rewrite(host string, offsetMiB, mib int, fill byte) {
	l.t.Helper()
	command := fmt.Sprintf("aio_write -f -P %d %dM %dM", fill, offsetMiB, mib)
	if answer, _ := l.io(host, "vm", command, writeLimit); !strings.HasPrefix(answer, "wrote ") {
		l.t.Fatalf("%s: %s", command, answer)
	}
}

// replicaEquals fails the test unless the raw images on the two servers are equal.
func (l *diskLab) replicaEquals() {
	l.t.Helper()
	l.tool("qemu-img", "compare", "-U", "-f", "raw", "-F", "raw", l.on(hostA, labDisk), l.on(hostB, labDisk))
}

// resyncDataMiB is the data on the disk in the tests of resynchronisation.
const resyncDataMiB = 64

// costs calls disturb, and checks that the replica of the guest on host then gets back in sync for little more than the
// changed bytes. It reports whether the images were compared.
func (l *diskLab) costs(what, host string, changed int64, disturb func()) (compared bool) {
	l.t.Helper()
	began, before := time.Now(), l.sent()
	disturb()
	g := l.await(host, "vm", "has a replica in sync", func(g api.Guest) bool { return labRuns(g) && labInSync(g) })
	p, mib := g.Replica.Progress, l.sent()-before
	l.logf("%s: in sync after %.1f s, %.1f MiB on the LANs, %d bytes for the replica", what, time.Since(began).Seconds(),
		mib, p.ResyncBytes)
	if mib > resyncDataMiB/4 {
		l.t.Errorf("%s: %.0f MiB are sent for a disk with %d MiB of data", what, mib, resyncDataMiB)
	}
	if changed > 0 && p.ResyncBytes > 2*changed {
		l.t.Errorf("%s: %d bytes are sent for %d that have changed; want at most twice as many", what, p.ResyncBytes,
			changed)
	}
	l.replicaEquals()
	return p.LastScrub.AtMs >= began.UnixMilli()
}

func TestE2EResynchronisationSendsOnlyWhatChanged(t *testing.T) {
	l := newDiskLab(t, nil)
	l.replicated(256, resyncDataMiB)
	compared := l.costs("an outage with a restart of the daemon", hostA, 2*labBlock, func() {
		for _, lan := range []string{LANA, LANB} {
			must(t, l.Bed.Stall(hostB, lan))
		}
		l.writesInTime(hostA, 0, 0x22)
		must(t, l.Bed.Host(hostA).StopDaemon(within(t)))
		must(t, l.StartDaemon(hostA))
		l.wrote(hostA, "vm", 200<<20, 0x23)
		for _, lan := range []string{LANA, LANB} {
			must(t, l.Bed.Heal(hostB, lan))
		}
	})
	restart := func(end func()) func() {
		return func() {
			epoch := l.await(hostA, "vm", "runs", labRuns).Epoch
			end()
			l.await(hostA, "vm", "has restarted", func(g api.Guest) bool { return g.Epoch > epoch })
		}
	}
	compared = l.costs("an orderly end of QEMU", hostA, 0, restart(func() {
		_ = l.monitor(hostA, "vm", "quit", nil, nil) // QEMU may exit before it replies
	})) || compared
	// On a busy machine a request to QEMU can time out. The daemon then compares the images, which is safe.
	if compared && e2e.SpeedChecks {
		t.Error("the images were compared although their differences were known")
	}
	l.wrote(hostA, "vm", 0, 0x24)
	if !l.costs("a killed QEMU", hostA, 0, restart(func() { l.do(hostA, "guest", "restart", "vm", "--now") })) {
		t.Error("the images were not compared although a write may have reached only one of them")
	}
}

// After a takeover, the old server has a write that was never acknowledged, and lacks the later ones.
func TestE2EOldServerGetsOnlyWhatChangedSinceTheTakeover(t *testing.T) {
	l := newDiskLab(t, nil)
	l.replicated(256, resyncDataMiB)
	must(t, l.Bed.PowerCut(hostA))
	l.tool("dd", "if=/dev/urandom", "of="+l.on(hostA, labDisk), "bs=64k", "count=1", "seek=3000", "conv=notrunc")
	l.await(hostB, "vm", "fails over", labRuns)
	l.rewrite(hostB, 8, 1, 0x22)
	l.costs("the return of the old server", hostB, 1<<20, func() { l.powerOn(hostA) })
}
