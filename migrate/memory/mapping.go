package memory

import (
	"fmt"
	"math"
	"os"
	"time"

	"bumpless/migrate/stream"

	"golang.org/x/sys/unix"
)

// mapping is a guest's memory file mapped into this process, so that pages are read and written without system calls.
// Writing a page took 0.41 µs including its page fault, compared with 0.64 µs for pwritev(2). In random order, the
// times were 0.78 and 1.9 µs. The kernel fills the page tables on first access. They take 0.2 % of the guest's RAM,
// and filling them in advance would take 60 ms per GiB.
//
// Under a hypervisor with shadow page tables, the first access to a page takes 6 µs; see firstUse.
//
// If the file shrank, an access would raise SIGBUS instead of returning an error; see mapMemory.
type mapping struct {
	bytes []byte
	seen  byte
}

// mapMemory maps a memory file if it cannot shrink (QEMU seals it) and is fully allocated, so that no page fault can
// fail. Otherwise it returns nil, and the caller must use system calls.
func mapMemory(file *os.File) *mapping {
	if !allocated(file) {
		return nil
	}
	return mapSealed(file)
}

// mapSealed maps a memory file if it cannot shrink, and otherwise returns nil.
func mapSealed(file *os.File) *mapping {
	fd := file.Fd()
	seals, err := unix.FcntlInt(fd, unix.F_GET_SEALS, 0)
	if err != nil || seals&unix.F_SEAL_SHRINK == 0 {
		return nil
	}
	var about unix.Stat_t
	if err := unix.Fstat(int(fd), &about); err != nil {
		return nil
	}
	b, err := unix.Mmap(int(fd), 0, int(about.Size), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return nil
	}
	return &mapping{bytes: b}
}

// statBlock is the unit of stat(2)'s st_blocks.
const statBlock = 512

// page returns the mapped bytes of the guest page at offset.
func (m *mapping) page(offset uint64) ([]byte, error) {
	if size := uint64(len(m.bytes)); size < stream.PageSize || offset > size-stream.PageSize {
		return nil, fmt.Errorf("the page at 0x%x is outside the guest's memory of %d bytes", offset, size)
	}
	return m.bytes[offset : offset+stream.PageSize], nil
}

// write writes a page. It reads from the page first, because a read fault maps the 16 surrounding pages, while a write
// fault takes as long and maps only one.
func (m *mapping) write(offset uint64, data []byte) error {
	into, err := m.page(offset)
	if err != nil {
		return err
	}
	m.seen = into[0]
	copy(into, data)
	return nil
}

func (m *mapping) read(offset uint64, into []byte) error {
	from, err := m.page(offset)
	if err != nil {
		return err
	}
	copy(into, from)
	return nil
}

// MaxFirstUse is the longest time that the first access to a page of mapped guest memory may take. If it takes longer,
// writing the memory with system calls is faster.
const MaxFirstUse = time.Microsecond

// firstUseBytes is the length of the start of the memory that firstUse reads from.
const firstUseBytes = 1 << 20

// firstUse measures how long the first access to a page takes. It returns the minimum of four samples, because the
// process may be interrupted.
func (m *mapping) firstUse() time.Duration {
	const around = 16 // pages that a fault maps
	least := time.Duration(math.MaxInt64)
	for place := range 4 {
		at := min(len(m.bytes), firstUseBytes) / 4 * place &^ (around*stream.PageSize - 1)
		end := min(at+around*stream.PageSize, len(m.bytes))
		begun := time.Now()
		for ; at < end; at += stream.PageSize {
			m.seen = m.bytes[at]
		}
		least = min(least, time.Since(begun)/around)
	}
	return least
}

func (m *mapping) close() { _ = unix.Munmap(m.bytes) } // cannot fail for a valid mapping
