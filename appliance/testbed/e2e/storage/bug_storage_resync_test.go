//go:build knownbugs

package storage

import (
	"testing"
	"time"

	. "bumpless/appliance/testbed"
)

// sent returns how many MiB both servers have sent so far.
func (l *diskLab) sent() float64 {
	a, _ := l.Bed.LinkBytes(hostA)
	b, _ := l.Bed.LinkBytes(hostB)
	return float64(a+b) / (1 << 20)
}

// A replica that lacks one block must be updated incrementally, not rebuilt.
func TestE2EACopyThatLacksLittleGetsLittle(t *testing.T) {
	l := newDiskLab(t, nil)
	const dataMiB = 128
	l.replicated(1024, dataMiB)
	costs := func(what string, at string, do func()) {
		began, before := time.Now(), l.sent()
		do()
		_, aged := l.becomes(at, "vm", time.Second, labOld)
		l.await(at, "vm", "has a replica in sync", labInSync)
		mib := l.sent() - before
		l.logf("%s: old %v, in sync after %.1f s, %.0f MiB sent", what, aged, time.Since(began).Seconds(), mib)
		if mib > dataMiB/4 {
			t.Errorf("%s: %.0f MiB are sent for a disk that holds %d MiB, of which one block has changed",
				what, mib, dataMiB)
		}
	}
	loss := func(d time.Duration) func() {
		return func() {
			for _, lan := range []string{LANA, LANB} {
				must(t, l.Bed.Stall(hostB, lan))
			}
			healed := make(chan struct{})
			time.AfterFunc(d, func() { _, _ = l.Bed.Heal(hostB, LANA), l.Bed.Heal(hostB, LANB); close(healed) })
			l.wrote(hostA, "vm", 0, 0x22)
			<-healed
		}
	}
	costs("links lost for 1 s", hostA, loss(time.Second))
	costs("links lost for 6 s", hostA, loss(6*time.Second))
	costs("restart", hostA, func() { l.do(hostA, "restart", "vm", "--now") })
	costs("move", hostB, func() { l.do(hostA, "move", "vm", hostB) })
}
