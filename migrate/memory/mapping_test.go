package memory

import (
	"bytes"
	"os"
	"testing"
	"time"

	"bumpless/migrate/memory/memorytest"
	"bumpless/migrate/stream"
)

func TestOnlySafeMemoryIsMapped(t *testing.T) {
	const size = 16 * stream.PageSize
	for _, c := range []struct {
		why    string
		memory func(testing.TB, int) *os.File
		taken  bool
		want   bool
	}{
		{"sealed, and all of it is there", memorytest.Shared, true, true},
		{"sealed, and empty", memorytest.Shared, false, false},
		{"not sealed", memorytest.Unsealed, true, false},
	} {
		file := c.memory(t, size)
		r, err := OpenRAM(os.Getpid())
		must(t, err)
		if c.taken {
			must(t, memorytest.Populate(file))
		}
		if r.mapped = mapMemory(r.file); (r.mapped != nil) != c.want {
			t.Errorf("%s: mapped: %v; want %v", c.why, r.mapped != nil, c.want)
		}
		r.Close()
		must(t, file.Close()) // OpenRAM ignores memory files if it finds two
	}
}

// MapIfCheap maps the guest's memory only if the first access to a page is fast enough. That time depends on the
// machine (0.1 µs normally, 6 µs under a hypervisor with shadow page tables), so the test uses extreme limits.
func TestMapIfCheap(t *testing.T) {
	file := memorytest.Shared(t, 1024*stream.PageSize)
	r, err := OpenRAM(os.Getpid())
	must(t, err)
	defer r.Close()
	must(t, memorytest.Populate(file))
	for limit, want := range map[time.Duration]bool{time.Hour: true, 0: false} {
		if r.MapIfCheap(limit); (r.mapped != nil) != want {
			t.Errorf("with a limit of %v: mapped = %v; want %v", limit, r.mapped != nil, want)
		}
		if r.mapped != nil {
			t.Logf("a page's first use takes %v here", r.mapped.firstUse())
		}
	}
}

// The first access to a page causes a page fault, but later ones do not. Measuring the access time a second time must
// therefore give a small value, even if the process is interrupted.
func TestMappedPagesAreCheap(t *testing.T) {
	for _, pages := range []int{1, 15, 64, 1000} {
		file := memorytest.Shared(t, pages*stream.PageSize)
		must(t, memorytest.Populate(file))
		m := mapMemory(file)
		first := m.firstUse()
		if again := m.firstUse(); again > 20*time.Microsecond || first <= 0 {
			t.Errorf("%d pages: first access took %v per page, second access %v", pages, first, again)
		}
		m.close()
		must(t, file.Close())
	}
}

func mappedRAM(t *testing.T, size int) (*RAM, *os.File) {
	t.Helper()
	file := memorytest.Shared(t, size)
	r, err := OpenRAM(os.Getpid())
	must(t, err)
	must(t, memorytest.Populate(file))
	if r.mapped = mapMemory(r.file); r.mapped == nil {
		t.Fatal("the memory was not mapped")
	}
	t.Cleanup(r.Close)
	return r, file
}

func TestPageOutsideMappingIsError(t *testing.T) {
	const size = 16 * stream.PageSize
	r, _ := mappedRAM(t, size)
	page := bytes.Repeat([]byte{7}, stream.PageSize)
	for offset, inside := range map[uint64]bool{
		0: true, size - stream.PageSize: true,
		size - stream.PageSize + 1: false, size: false, 1 << 40: false, 1<<64 - stream.PageSize: false,
		1<<64 - 1: false,
	} {
		if err := r.Write(offset, page, true); (err == nil) != inside {
			t.Errorf("Write(0x%x) = %v; inside: %v", offset, err, inside)
		}
		if err := r.Read(offset, make([]byte, stream.PageSize)); (err == nil) != inside {
			t.Errorf("Read(0x%x) = %v; inside: %v", offset, err, inside)
		}
	}
}

// A connection's goroutine may still write pages after the move has ended and closed the guest's memory. Such a write
// must fail with an error.
func TestAccessAfterCloseFails(t *testing.T) {
	r, file := mappedRAM(t, 16*stream.PageSize)
	r.Close()
	err := r.Write(0, bytes.Repeat([]byte{7}, stream.PageSize), true)
	if err == nil {
		err = r.Flush()
	}
	if err == nil || memorytest.Pages(t, file)[0] != "" {
		t.Errorf("writing after Close: %v; want an error, and nothing written", err)
	}
	if err := r.Read(0, make([]byte, stream.PageSize)); err == nil {
		t.Error("Read() after Close = nil; want an error")
	}
}
