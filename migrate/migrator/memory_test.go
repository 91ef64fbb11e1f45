package migrator

import (
	"io"
	"runtime"
	"testing"

	"bumpless/migrate/digest"
	"bumpless/migrate/memory"
	"bumpless/migrate/memory/memorytest"
	"bumpless/migrate/policy"
	"bumpless/migrate/receive"
	"bumpless/migrate/send"
	"bumpless/migrate/stream"
)

func liveBytes() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // the first collection leaves the contents of pools
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// The tables of both migrators take at most 2.5 % of the guest's RAM, even if every page is queued. The rest
// of the promised 3 % is for buffers and garbage, which do not grow with the guest.
func TestBytesPerPage(t *testing.T) {
	const ram, pages = 4 << 30, 4 << 30 / stream.PageSize
	hasher, err := digest.NewHasher(make([]byte, 16))
	must(t, err)
	p, err := policy.New("bumpless")
	must(t, err)
	before := liveBytes()
	r := &receive.Receiver{Hasher: hasher, Out: stream.NewWriter(io.Discard, 4096)}
	must(t, r.PassOn([]byte(memorytest.ConfigItem)))
	must(t, r.Start(memorytest.StartItem(ram), func([]stream.Block) error { return nil }))
	table := send.NewTable(p, hasher, []stream.Block{{Name: "pc.ram", Size: ram}}, 1, memory.NewFile(nil, 0))
	table.Close() // Arrive then queues without waiting for a sender
	for page := range uint64(pages) {
		must(t, table.Arrive(0, page*stream.PageSize, nil, 0))
	}
	got := float64(liveBytes()-before) / pages
	if t.Logf("%.1f bytes per page", got); got > 0.025*stream.PageSize {
		t.Errorf("the tables take %.1f bytes per page; want at most %.1f", got, 0.025*stream.PageSize)
	}
	runtime.KeepAlive(r)
	runtime.KeepAlive(table)
}

func TestGarbageIsBounded(t *testing.T) {
	for live, want := range map[uint64]int{0: 100, 8 << 20: 100, 80 << 20: 10, 16 << 30: 1} {
		if got := garbagePercent(live); got != want {
			t.Errorf("garbagePercent(%d) = %d; want %d", live, got, want)
		}
	}
}
