package memory

import (
	"bumpless/migrate/stream"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Page is the content of one page.
type Page [stream.PageSize]byte

// Pool allocates and recycles page buffers.
type Pool struct {
	free  []*Page
	chunk []Page // buffers of the latest allocation that have not been used yet
	real  int    // number of buffers in chunk that are already backed by memory
}

// chunkSize is the number of page buffers allocated at once. They reserve 16 MiB of address space and get physical
// memory when they are used.
const chunkSize = 4096

// aheadBytes is the amount of memory that is faulted in at once.
const aheadBytes = 2 << 20

// Get returns a page buffer with undefined content.
func (p *Pool) Get() *Page {
	if n := len(p.free); n > 0 {
		c := p.free[n-1]
		p.free = p.free[:n-1]
		return c
	}
	if len(p.chunk) == 0 {
		p.chunk = make([]Page, chunkSize)
	}
	if p.real == 0 {
		p.real = prefault(p.chunk)
	}
	c := &p.chunk[0]
	p.chunk, p.real = p.chunk[1:], p.real-1
	return c
}

// Put returns a page buffer to the pool.
func (p *Pool) Put(c *Page) { p.free = append(p.free, c) }

// prefault asks the kernel to back the next buffers with physical memory in one call, and returns their number. A move
// fills 100 MiB of buffers in half a second, and without prefaulting they caused 80 % of its page faults: two each,
// because Go reads before it writes. Huge pages are not used, because a kernel that has none free makes the move wait
// while it assembles them. In a virtual machine whose host reclaims free memory, 200 MiB took 460 ms with huge pages
// and 70 ms with small pages.
func prefault(contents []Page) int {
	n := min(len(contents), aheadBytes/len(Page{}))
	b := unsafe.Slice((*byte)(unsafe.Pointer(&contents[0])), n*len(Page{}))
	// Madvise needs a page-aligned address. If the call fails, ordinary page faults provide the memory.
	if skip := -uintptr(unsafe.Pointer(&b[0])) % pageSize; int(skip) < len(b) {
		_ = unix.Madvise(b[skip:], unix.MADV_POPULATE_WRITE)
	}
	return n
}

// pageSize is the kernel's page size in bytes.
const pageSize = 4096
