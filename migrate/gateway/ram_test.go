package gateway

import (
	"maps"
	"os"
	"strings"
	"testing"

	"bumpless/migrate/gatewayapi"
	"bumpless/migrate/memory/memorytest"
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
		if r.Outcome != gatewayapi.Moved || !r.DigestEqual || d.Outcome != gatewayapi.Moved {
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

// A destination without enough memory fails before it listens, so the source never starts.
func TestOutOfMemoryFailsEarly(t *testing.T) {
	b := newBench(t)
	b.dst.shared, b.dst.noMemory = memorytest.Shared(t, fakePages*stream.PageSize), true
	b.dst.run()
	r, err := runDestination(t.Context(), b.destination, func(e gatewayapi.Event) {
		if len(e.Addresses) > 0 {
			t.Error("the destination listens; want it to fail first")
		}
	})
	if err != nil || r.Outcome != gatewayapi.Failed || !strings.Contains(r.Reason, "out of memory") {
		t.Errorf("%+v, %v; want failed because the host is out of memory", r, err)
	}
}

// Writes to the guest's memory file still succeed after the destination's QEMU has died. The move must detect the exit
// in another way, and fail before the guest is stopped.
func TestQEMUExitFailsBeforeStop(t *testing.T) {
	b := newBench(t)
	b.dst.shared = memorytest.Shared(t, fakePages*stream.PageSize)
	b.onEvent = func(side string, e gatewayapi.Event) {
		if side == "source" && e.Pass != nil && e.Pass.Number == 1 {
			b.dst.die()
		}
	}
	b.src.hot = fakePages
	b.begin()
	r := b.result(0)
	if _, stops := b.src.is(); r.Outcome != gatewayapi.Failed || stops != 0 ||
		!strings.Contains(r.Reason, "QEMU is gone") {
		t.Errorf("%+v after %d stops; want failed without a stop, because the destination's QEMU is gone", r, stops)
	}
}
