package migrator

import (
	"maps"
	"os"
	"strings"
	"testing"

	"bumpless/migrate/memory/memorytest"
	"bumpless/migrate/migratorapi"
	"bumpless/migrate/stream"
)

func TestPagesGoToSharedMemory(t *testing.T) {
	for how, memory := range map[string]func(testing.TB, int) *os.File{"mapped": memorytest.Shared,
		"not mapped": memorytest.Unsealed} {
		b := newBench(t)
		b.dst.shared = memory(t, fakePages*stream.PageSize)
		b.src.hot = 64
		b.begin()
		r, d := b.result(0), b.result(1)
		if r.Outcome != migratorapi.Moved || !r.DigestEqual || d.Outcome != migratorapi.Moved {
			t.Fatalf("%s: %+v, %+v; want moved", how, r, d)
		}
		if want := int64(fakePages) * 2 / 3 * stream.PageSize; d.WrittenBytes < want {
			t.Errorf("%s: %d bytes were written directly to the memory file; want at least %d", how, d.WrittenBytes,
				want)
		}
		if !maps.Equal(b.src.memory, b.dst.memory) {
			t.Errorf("%s: the memories differ", how)
		}
		if !b.dst.populated {
			t.Errorf("%s: the memory was not preallocated", how)
		}
		must(t, b.dst.shared.Close()) // a move uses no memory file if it finds two
	}
}

// The source sends while the destination allocates, but stops the guest only after the allocation has succeeded.
func TestStopWaitsForAllocation(t *testing.T) {
	for _, noMemory := range []bool{false, true} {
		b := newBench(t)
		b.dst.shared, b.dst.noMemory = memorytest.Shared(t, fakePages*stream.PageSize), noMemory
		b.dst.allocates = make(chan struct{})
		b.src.memory = map[uint64]uint32{} // zero pages do not wait for memory, so only the rule holds the stop back
		b.onEvent = func(side string, e migratorapi.Event) {
			if side != "source" || e.Pass == nil || e.Pass.Number > 4 {
				return
			}
			if e.Pass.AllSentOnce {
				t.Errorf("pass %d may stop the guest, although its memory is not allocated", e.Pass.Number)
			}
			if e.Pass.Number == 4 {
				close(b.dst.allocates)
			}
		}
		b.begin()
		r, _ := b.result(0), b.result(1)
		_, stops := b.src.is()
		if noMemory && (r.Outcome != migratorapi.Failed || stops != 0 || !strings.Contains(r.Reason, "out of memory")) {
			t.Errorf("%+v after %d stops; want failed without a stop, because the host is out of memory", r, stops)
		}
		if !noMemory && r.Outcome != migratorapi.Moved {
			t.Errorf("%+v; want moved", r)
		}
		must(t, b.dst.shared.Close())
	}
}

// Writes to the guest's memory file still succeed after the destination's QEMU has died. The move must detect the exit
// in another way, and fail before the guest is stopped.
func TestQEMUExitFailsBeforeStop(t *testing.T) {
	b := newBench(t)
	b.dst.shared = memorytest.Shared(t, fakePages*stream.PageSize)
	b.onEvent = func(side string, e migratorapi.Event) {
		if side == "source" && e.Pass != nil && e.Pass.Number == 1 {
			b.dst.die()
		}
	}
	b.src.hot = fakePages
	b.begin()
	r := b.result(0)
	if _, stops := b.src.is(); r.Outcome != migratorapi.Failed || stops != 0 ||
		!strings.Contains(r.Reason, "QEMU is gone") {
		t.Errorf("%+v after %d stops; want failed without a stop, because the destination's QEMU is gone", r, stops)
	}
}
