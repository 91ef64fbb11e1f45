// Package receive receives a migrating guest's memory at the destination. Pages arrive over several connections, and
// the newest version of each is written to the guest's RAM or passed to its hypervisor.
package receive

import (
	"errors"
	"fmt"
	"sync"

	"bumpless/migrate/digest"
	"bumpless/migrate/link"
	"bumpless/migrate/memory"
	"bumpless/migrate/stream"
)

// Writer produces the stream from which the hypervisor loads the guest. For QEMU, it is a stream.Writer.
type Writer interface {
	// Raw forwards an item of the source's migration stream to the hypervisor.
	Raw(item []byte) error
	// Start forwards the item that lists the guest's RAM blocks, and returns the blocks.
	Start(item []byte) ([]stream.Block, error)
	// Page writes the page at a byte offset in a block. data is nil for a zero page. The last write of a page wins.
	Page(block int, offset uint64, data []byte) error
	// End marks the end of the guest's memory. Only Tail, which writes the device state, may follow.
	End() error
	Tail(deviceState []byte) error
	// Flush passes all buffered data to the hypervisor.
	Flush() error
}

// Receiver receives the memory of one guest. Set its exported fields before the first connection starts.
type Receiver struct {
	Out    Writer      // stream to the hypervisor
	RAM    *memory.RAM // nil: all pages go through Out
	Hasher *digest.Hasher

	mu          sync.Mutex // guards what the connections share, Out and RAM included
	blocks      []stream.Block
	first       []int // index in pages of each block's first page
	pages       []received
	connections []*Connection
	sum         digest.Sum
}

// received is the version and the hash of the newest content received for a page.
type received struct {
	version uint32
	newest  digest.Tag
}

// PassOn forwards an item of the source's stream to QEMU unchanged.
func (r *Receiver) PassOn(item []byte) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.Out.Raw(item); err != nil {
		return err
	}
	return r.Out.Flush()
}

// Start processes the item that lists the guest's RAM blocks. It fails if admit rejects the blocks. Pages may be
// written only after Start.
func (r *Receiver) Start(item []byte, admit func(blocks []stream.Block) error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.blocks != nil {
		return errors.New("received a second RAM-START frame")
	}
	blocks, err := r.Out.Start(item)
	if err != nil {
		return err
	}
	if err := admit(blocks); err != nil {
		return err
	}
	if err := r.RAM.Find(blocks); err != nil {
		return err
	}
	total := 0
	for _, b := range blocks {
		r.first = append(r.first, total)
		total += int(b.Pages())
	}
	r.blocks, r.pages = blocks, make([]received, total)
	return nil
}

// apply writes the pages that are newer than the versions received before, and updates the connection's page cache.
func (r *Receiver) apply(c *Connection, pages []link.Page) error {
	tags := make([]digest.Tag, len(pages))
	for i, p := range pages { // hash outside the lock, because it is the expensive part
		tags[i] = r.Hasher.Tag(int(p.Block), uint64(p.Index), p.Data)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, p := range pages {
		if int(p.Block) >= len(r.blocks) || uint64(p.Index)+uint64(p.More) >= r.blocks[p.Block].Pages() {
			return fmt.Errorf("page %d of block %d and %d more are outside the guest's RAM", p.Index, p.Block, p.More)
		}
		for index := range uint64(p.More) + 1 {
			newer, err := r.page(c, p, uint64(p.Index)+index, tags[i])
			if err != nil {
				return err
			}
			if p.Kind.Slotted() {
				c.put(p, newer && r.RAM.Has(int(p.Block)))
			}
		}
	}
	return r.RAM.Flush() // the caller reuses the pages' buffers
}

// page writes one page if it is newer than the version received before. The caller must hold mu.
func (r *Receiver) page(c *Connection, p link.Page, index uint64, t digest.Tag) (newer bool, err error) {
	was := &r.pages[r.first[p.Block]+int(index)]
	if p.Version <= was.version {
		return false, nil
	}
	if r.RAM.Has(int(p.Block)) {
		err = r.writeRAM(c, p, index, was.newest != digest.Tag{})
	} else if err = r.Out.Page(int(p.Block), index*stream.PageSize, p.Data); err != nil {
		err = fmt.Errorf("hand a page to QEMU: %w", err)
	}
	if err != nil {
		return false, err
	}
	r.sum.Replace(was.newest, t)
	was.version, was.newest = p.Version, t
	return true, nil
}

// writeRAM writes a page to the guest's memory file. held is true if the page currently has non-zero content, which a
// connection's cache may point to and which must then be saved first.
func (r *Receiver) writeRAM(c *Connection, p link.Page, index uint64, held bool) error {
	if held {
		slotted := c
		if !p.Kind.Slotted() {
			slotted = nil
		}
		if err := r.preserve(index, slotted, p.Slot); err != nil {
			return err
		}
	}
	return r.RAM.Write(index*stream.PageSize, p.Data, held)
}

// Flush writes what is buffered to QEMU.
func (r *Receiver) Flush() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.Out.Flush(); err != nil {
		return fmt.Errorf("hand pages to QEMU: %w", err)
	}
	return nil
}

// Sum returns the digest of the newest received version of all pages.
func (r *Receiver) Sum() digest.Sum {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.sum
}

// End marks the end of the guest's memory and passes the device state to QEMU.
func (r *Receiver) End(deviceState []byte) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.Out.End(); err != nil {
		return err
	}
	if err := r.Out.Tail(deviceState); err != nil {
		return err
	}
	return r.Out.Flush()
}

// Written returns the bytes of guest RAM that were written directly instead of through QEMU.
func (r *Receiver) Written() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.RAM.Written()
}

// Close closes the guest's memory file. Later writes by a connection fail.
func (r *Receiver) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.RAM.Close()
}
