package migrator

import (
	"encoding/binary"
	"slices"
	"testing"
	"time"

	"bumpless/migrate/qemu"
	"bumpless/migrate/stream"
)

// ages reads the migration stream of a guest that keeps writing the current time to one page, and pauses between the
// passes over its memory. For each pass except the first two, it returns how old the delivered time was.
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
	var clock uint32 // timestamp in the most recently delivered clock page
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

// While the move pauses between passes over guest memory, QEMU keeps scanning for dirty pages and fills the pipe with
// outdated results. A pass must still include what the guest wrote just before the pass ended. Otherwise those pages
// would have to be sent while the guest is stopped.
func TestPassDeliversRecentWrites(t *testing.T) {
	const interval = 100 * time.Millisecond
	list := ages(t, interval, 7)
	slices.Sort(list)
	if median := list[len(list)/2]; median > interval/2 {
		t.Errorf("the passes delivered data that was %v old; want well below the pass interval of %v", list, interval)
	}
}
