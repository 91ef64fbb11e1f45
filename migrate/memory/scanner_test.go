package memory

import (
	"bytes"
	"os"
	"testing"
	"time"

	"bumpless/migrate/memory/memorytest"
	"bumpless/migrate/stream"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// hotspotStride is the distance between the sampled pages of a small guest.
const hotspotStride = 16

// A Scanner may run for a long time, for example while local disks are mirrored. It must neither count pages that were
// written long ago as frequently written, nor miss recent writes.
func TestScannerFindsRecentWrites(t *testing.T) {
	const pages, every = 4 * hotspotStride, 200 * time.Millisecond
	file := memorytest.Shared(t, pages*stream.PageSize)
	write := func(page int) {
		_, err := file.WriteAt(bytes.Repeat([]byte{9}, stream.PageSize), int64(page)*stream.PageSize)
		must(t, err)
	}
	l, err := startScanner(os.Getpid(), every)
	must(t, err)
	defer l.memory.Close()
	time.Sleep(every / 4)
	write(0)
	time.Sleep(3 * every) // long enough for at least two more scans
	write(2 * hotspotStride)
	spots, err := l.end()
	must(t, err)
	around := func(page int) bool {
		var c Page
		must(t, l.memory.Read(uint64(page)*stream.PageSize, c[:]))
		return spots.IsHot(uint64(page), c[:])
	}
	if around(0) {
		t.Error("a page that was written long ago counts as hot")
	}
	if !around(2 * hotspotStride) {
		t.Error("a page that was just written does not count as hot")
	}
}

func TestScannerOfChecksProcess(t *testing.T) {
	memorytest.Shared(t, stream.PageSize)
	expected := func(pid int) *Scanner {
		l, err := startScanner(os.Getpid(), time.Second)
		must(t, err)
		l.pid = pid
		return l
	}
	for name, c := range map[string]struct {
		pid  int
		same bool
	}{"same process": {os.Getpid(), true}, "another process": {os.Getpid() + 1, false}} {
		was := expected(c.pid)
		l, err := ScannerOf(os.Getpid(), was)
		must(t, err)
		if (l == was) != c.same {
			t.Errorf("%s: ScannerOf() reused the expected Scanner: %v", name, !c.same)
		}
		l.Discard()
		if err := was.memory.file.Close(); err == nil {
			t.Errorf("%s: the expected Scanner's memory file stays open", name)
		}
	}
}
