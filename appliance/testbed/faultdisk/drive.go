package faultdisk

import (
	"io"
	"math/rand/v2"
	"sync/atomic"
	"syscall"
	"time"

	"bumpless/appliance/testbed/protection"
)

// sectorSize is the unit that a drive writes atomically, in bytes.
const sectorSize = protection.BlockSize

// drive is a medium behind a volatile write cache.
type drive struct {
	medium interface {
		io.ReaderAt
		io.WriterAt
	}
	cache map[int64][]byte // by offset
	fault atomic.Pointer[Fault]
	// early reports whether a sector reaches the medium before the next flush.
	early func() bool
}

// oneInFour makes a power cut keep a random part of the unflushed writes.
func oneInFour() bool { return rand.N(4) == 0 }

// begin waits for the fault's delay and returns the fault.
func (d *drive) begin() Fault {
	for began := time.Now(); ; time.Sleep(5 * time.Millisecond) {
		if f := *d.fault.Load(); time.Since(began) >= f.Delay {
			return f
		}
	}
}

// each calls do for every sector that data overlaps. It passes the sector's offset and content, the position of the
// overlap in the sector, and the rest of data from there.
func (d *drive) each(data []byte, at int64, do func(offset int64, sector []byte, from int, rest []byte) error) error {
	for len(data) > 0 {
		from := int(at % sectorSize)
		offset := at - int64(from)
		sector := make([]byte, sectorSize)
		if cached, ok := d.cache[offset]; ok {
			copy(sector, cached)
		} else if _, err := d.medium.ReadAt(sector, offset); err != nil {
			return err
		}
		if err := do(offset, sector, from, data); err != nil {
			return err
		}
		n := min(len(data), sectorSize-from)
		data, at = data[n:], at+int64(n)
	}
	return nil
}

func (d *drive) read(data []byte, at int64) error {
	f := d.begin()
	return d.each(data, at, func(_ int64, sector []byte, from int, rest []byte) error {
		if f.Dead || f.BadReads && protection.IsBlock(sector) {
			return syscall.EIO
		}
		copy(rest, sector[from:])
		return nil
	})
}

func (d *drive) write(data []byte, at int64) error {
	f := d.begin()
	return d.each(data, at, func(offset int64, sector []byte, from int, rest []byte) error {
		copy(sector[from:], rest)
		if f.Dead || f.BadWrites && protection.IsBlock(sector) {
			return syscall.EIO
		}
		if d.cache[offset] = sector; d.early() {
			return d.store(offset, f)
		}
		return nil
	})
}

func (d *drive) flush() error {
	f := d.begin()
	if f.Dead {
		return syscall.EIO
	}
	for offset := range d.cache {
		if err := d.store(offset, f); err != nil {
			return err
		}
	}
	return nil
}

// store moves a sector from the cache to the medium.
func (d *drive) store(offset int64, f Fault) error {
	if f.Forgetful && protection.IsBlock(d.cache[offset]) {
		return nil
	}
	_, err := d.medium.WriteAt(d.cache[offset], offset)
	delete(d.cache, offset)
	return err
}
