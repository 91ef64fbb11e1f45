package memory

import (
	"bytes"
	"errors"
	"os"
	"testing"

	"bumpless/migrate/memory/memorytest"
	"bumpless/migrate/stream"

	"golang.org/x/sys/unix"
)

// A page is written once the hypervisor has allocated it, and never before.
func TestWriteFollowsAllocation(t *testing.T) {
	const size = 16 << 20
	file := memorytest.Shared(t, size)
	r, err := OpenRAM(os.Getpid())
	must(t, err)
	defer r.Close()
	noMemory, end := errors.New("out of memory"), make(chan error)
	r.Allocate(func() error {
		if err := unix.Fallocate(int(file.Fd()), 0, 0, size/2); err != nil {
			return err
		}
		return <-end
	})
	page := bytes.Repeat([]byte{1}, stream.PageSize)
	must(t, errors.Join(r.Write(size/4, page, false), r.Flush()))
	if ended, _ := r.Allocation().Wait(0); ended || memorytest.Pages(t, file)[size/4] != string(page) {
		t.Errorf("allocation ended: %v; want the page written while it runs", ended)
	}
	go func() { end <- noMemory }()
	if err := r.Write(size-stream.PageSize, page, false); !errors.Is(err, noMemory) {
		t.Errorf("Write() of a page that is never allocated = %v; want %v", err, noMemory)
	}
}
