package gateway

import (
	"encoding/binary"
	"slices"
	"testing"
	"time"

	"bumpless/migrate/qemu"
	"bumpless/migrate/stream"
)

// ages reads a guest's stream with pauses, and returns how old the clock was that each pass
// but the first two brought.
func ages(t *testing.T, pause time.Duration, passes int) (list []time.Duration) {
	t.Helper()
	q := newFake(t, "running")
	q.clock = true
	q.run()
	guest := qemu.NewSource(q.Path)
	t.Cleanup(guest.Close)
	must(t, guest.Check(t.Context()))
	must(t, guest.Configure(t.Context(), false))
	pages, err := guest.Begin(t.Context())
	must(t, err)
	var clock uint32 // as the guest wrote it into the page that came last
	for n := 0; len(list) < passes; {
		record, err := pages.Next()
		must(t, err)
		switch record.Kind {
		case stream.Page:
			if record.Block == 0 && record.Offset == stream.PageSize {
				clock = binary.BigEndian.Uint32(record.Data) - 1
			}
		case stream.PassEnd:
			if n++; n > 2 {
				list = append(list, time.Since(epoch)-time.Duration(clock)*time.Millisecond)
			}
			time.Sleep(pause)
			pages.Paused()
		}
	}
	return list
}

// QEMU looks for dirty pages long before it is asked for more, and the pipe holds
// the findings of many looks. What a pass brings must be what the guest wrote
// just before it ends: whatever is older comes once more with the stop.
func TestAPassBringsWhatTheGuestWroteJustNow(t *testing.T) {
	const interval = 100 * time.Millisecond
	list := ages(t, interval, 7)
	slices.Sort(list)
	if median := list[len(list)/2]; median > interval/2 {
		t.Errorf("what passes brought was %v old; want well below the %v between two of them", list, interval)
	}
}
