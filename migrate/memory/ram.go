package memory

import (
	"bytes"
	"fmt"
	"os"
	"time"

	"bumpless/migrate/stream"

	"golang.org/x/sys/unix"
)

// RAM is a guest's RAM at the destination, accessed through the memory file that QEMU shares (memory-backend-memfd,
// share=on). Pages are written to the file instead of QEMU's stream. QEMU does not touch pages that its stream omits.
//
// QEMU has not run the guest yet and reads the memory only when the device state arrives, after all pages. The file is
// written through a mapping if that is safe and fast, and with pwritev(2) otherwise.
//
// The caller must serialize all calls. After Close, every read and write fails.
type RAM struct {
	File
	mapped *mapping // nil if the file is not mapped

	allocation *Allocation // nil unless Allocate was called
	writable   uint64      // length of the start of the file that is known to be allocated
	mapTried   bool

	at      uint64 // file offset of the first page in waiting
	waiting [][]byte
	bytes   int64 // bytes written so far
}

// OpenRAM opens the memory file of a QEMU process and zeroes it, because QEMU has written its own firmware there. It
// returns nil if the process has no such file.
func OpenRAM(pid int) (*RAM, error) {
	file, err := open(pid, os.O_RDWR)
	if file == nil || err != nil {
		return nil, err
	}
	r := &RAM{File: *file}
	if err := r.empty(); err != nil {
		file.Close()
		return nil, err
	}
	return r, nil
}

// empty sets the file to zeros, and releases its memory.
func (r *RAM) empty() error {
	size, err := r.size()
	if err != nil {
		return err
	}
	if err := unix.Fallocate(int(r.file.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 0,
		size); err != nil {
		return fmt.Errorf("empty the guest's memory: %w", err)
	}
	return nil
}

// MapIfCheap maps the memory if the first access to a page takes no longer than limit. Otherwise system calls are
// faster than a mapping.
func (r *RAM) MapIfCheap(limit time.Duration) {
	var m *mapping
	if ended, _ := r.allocation.Wait(0); ended {
		m = mapMemory(r.file)
	} else {
		m = mapSealed(r.file) // Write waits until its page is allocated
	}
	if m != nil && !onHugePages(r.file) && m.firstUse() > limit {
		m.close()
		m = nil
	}
	r.mapped = m
}

// onHugePages reports whether the file is on hugetlbfs, where it can only be written through a mapping.
func onHugePages(file *os.File) bool {
	var about unix.Statfs_t
	return unix.Fstatfs(int(file.Fd()), &about) == nil && about.Type == unix.HUGETLBFS_MAGIC
}

// Written returns the number of bytes written so far.
func (r *RAM) Written() int64 {
	if r == nil {
		return 0
	}
	return r.bytes
}

// Has reports whether the pages of the given RAM block are written to this file.
func (r *RAM) Has(block int) bool { return r != nil && r.File.Has(block) }

// Find determines which RAM block the file holds.
func (r *RAM) Find(blocks []stream.Block) error {
	if r == nil {
		return nil
	}
	return r.File.Find(blocks)
}

// Write writes the page at offset. data is nil for a zero page. held is true if the page currently has non-zero
// content. Without a mapping, Write collects consecutive pages until Flush, and data must not change until then.
func (r *RAM) Write(offset uint64, data []byte, held bool) error {
	if data == nil {
		if !held {
			return nil // the page is still zero
		}
		data = zeros[:]
	}
	if err := r.await(offset + stream.PageSize); err != nil {
		return err
	}
	if r.mapped != nil {
		if err := r.mapped.write(offset, data); err != nil {
			return err
		}
		r.bytes += stream.PageSize
		return nil
	}
	if n := uint64(len(r.waiting)) * stream.PageSize; n > 0 && r.at+n != offset {
		if err := r.Flush(); err != nil {
			return err
		}
	}
	if len(r.waiting) == 0 {
		r.at = offset
	}
	r.waiting = append(r.waiting, data)
	return nil
}

// Read reads the page at offset. It does not see writes that have not been flushed.
func (r *RAM) Read(offset uint64, page []byte) error {
	if r.mapped != nil {
		return r.mapped.read(offset, page)
	}
	return r.File.Read(offset, page)
}

// zeros is a zero page.
var zeros [stream.PageSize]byte

// OrNil returns nil if the page is zero, which is how the other functions expect a zero page. Otherwise it returns
// page.
func OrNil(page []byte) []byte {
	if bytes.Equal(page, zeros[:]) {
		return nil
	}
	return page
}

// maxPieces is the maximum number of buffers in one pwritev call (writev(2), IOV_MAX).
const maxPieces = 1024

// Flush writes the pages that were collected.
func (r *RAM) Flush() error {
	if r == nil {
		return nil
	}
	left := r.waiting
	r.waiting = r.waiting[:0]
	for len(left) > 0 {
		n, err := unix.Pwritev(int(r.file.Fd()), left[:min(len(left), maxPieces)], int64(r.at))
		if err == nil && n%stream.PageSize != 0 {
			err = fmt.Errorf("short write: %d bytes for %d pages", n, len(left))
		}
		if err != nil {
			return fmt.Errorf("write the guest's memory at 0x%x: %w (is this host out of memory?)", r.at, err)
		}
		left, r.at, r.bytes = left[n/stream.PageSize:], r.at+uint64(n), r.bytes+int64(n)
	}
	return nil
}

// Close unmaps and closes the file. Later reads and writes fail.
func (r *RAM) Close() {
	if r == nil {
		return
	}
	if r.mapped != nil {
		r.mapped.close()
		r.mapped = nil
	}
	r.File.Close()
}
