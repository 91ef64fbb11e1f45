package memory

import (
	"bytes"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"bumpless/migrate/memory/memorytest"
	"bumpless/migrate/stream"

	"golang.org/x/sys/unix"
)

func TestAmbiguousMemoryFileIsIgnored(t *testing.T) {
	const size = 256 * stream.PageSize
	file := memorytest.Shared(t, size)
	ours, other := stream.Block{Name: "pc.ram", Size: size}, stream.Block{Name: "vga", Size: 2 * size}
	for _, c := range []struct {
		why    string
		blocks []stream.Block
		pid    int
		want   bool
	}{
		{"one block of the file's size", []stream.Block{other, ours}, os.Getpid(), true},
		{"two of them", []stream.Block{ours, ours}, os.Getpid(), false},
		{"none", []stream.Block{other}, os.Getpid(), false},
		{"the process ID is unknown", []stream.Block{other, ours}, 0, false},
	} {
		r, err := OpenRAM(c.pid)
		must(t, err)
		must(t, r.Find(c.blocks))
		if r.Has(1) != c.want || r.Has(0) || r.Has(2) {
			t.Errorf("%s: %+v; want to have block 1: %v", c.why, r, c.want)
		}
		r.Close()
	}
	second := memorytest.Shared(t, size)
	defer second.Close()
	before := memorytest.Pages(t, file)
	if r, err := OpenRAM(os.Getpid()); r != nil || err != nil || !maps.Equal(memorytest.Pages(t, file), before) {
		t.Errorf("two files: OpenRAM() = %v, %v; want none, untouched", r, err)
	}
}

func TestOpenRAMZeroesMemory(t *testing.T) {
	file := memorytest.Shared(t, 256*stream.PageSize)
	r, err := OpenRAM(os.Getpid())
	must(t, err)
	defer r.Close()
	if slices.ContainsFunc(slices.Collect(maps.Values(memorytest.Pages(t, file))),
		func(page string) bool { return page != "" }) {
		t.Error("the memory file is not zero after OpenRAM")
	}
}

func TestFailedWriteIsError(t *testing.T) {
	const size = 16 * stream.PageSize
	memorytest.Unsealed(t, size)
	r, err := OpenRAM(os.Getpid())
	must(t, err)
	defer r.Close()
	must(t, r.file.Truncate(stream.PageSize))
	_, err = unix.FcntlInt(r.file.Fd(), unix.F_ADD_SEALS, unix.F_SEAL_GROW)
	must(t, err)
	must(t, r.Write(0, make([]byte, stream.PageSize), false))
	must(t, r.Flush())
	must(t, r.Write(stream.PageSize, make([]byte, stream.PageSize), false))
	if err := r.Flush(); err == nil || !strings.Contains(err.Error(), "0x1000") {
		t.Errorf("Flush() = %v; want an error that names the offset", err)
	}
}

// A guest that clears its memory sends a long run of zero pages, but the kernel accepts only 1024 buffers per call
// (writev(2), IOV_MAX).
func TestLongZeroRunWithoutMapping(t *testing.T) {
	const pages = 3000
	file := memorytest.Unsealed(t, pages*stream.PageSize)
	r, err := OpenRAM(os.Getpid())
	must(t, err)
	defer r.Close()
	for _, data := range [][]byte{bytes.Repeat([]byte{1}, stream.PageSize), nil} {
		for at := range uint64(pages) {
			must(t, r.Write(at*stream.PageSize, data, true))
		}
		must(t, r.Flush())
	}
	if slices.ContainsFunc(slices.Collect(maps.Values(memorytest.Pages(t, file))),
		func(page string) bool { return page != "" }) {
		t.Error("the memory file is not zero after zero pages were written")
	}
}
