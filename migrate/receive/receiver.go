// Package receive takes in a migrating guest's memory at its destination: pages of several
// connections, of which the newest version of each is written to the guest's RAM or
// handed to its hypervisor.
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

// Writer makes the stream that the hypervisor loads the guest from (stream.Writer, for QEMU).
type Writer interface {
	// Raw passes on a record of the source's stream.
	Raw(record []byte) error
	// Start passes on the record that names the guest's blocks of memory, and returns them.
	Start(record []byte) ([]stream.Block, error)
	// Page of a block, at an offset in bytes; nil is a page of zeros. The last content counts.
	Page(block int, offset uint64, data []byte) error
	// End of the guest's memory. Only Tail follows: its device state.
	End() error
	Tail(deviceState []byte) error
	// Flush hands everything to the hypervisor.
	Flush() error
}

// Receiver of one guest. Its exported fields are set before the first connection begins.
type Receiver struct {
	Out    Writer      // to the hypervisor
	RAM    *memory.RAM // nil: all pages go through Out
	Hasher *digest.Hasher

	mu          sync.Mutex // guards what the connections share, Out and RAM included
	blocks      []stream.Block
	first       []int // page of each block, among all
	pages       []received
	connections []*Connection
	sum         digest.Sum
}

// received is what is known of one page.
type received struct {
	version uint32
	newest  digest.Tag
}

// Forward hands a record of the source's stream to QEMU as it is.
func (r *Receiver) PassOn(record []byte) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.Out.Raw(record); err != nil {
		return err
	}
	return r.Out.Flush()
}

// Start takes the record that names the guest's blocks of memory. Their pages may come
// from then on. admit may refuse them.
func (r *Receiver) Start(record []byte, admit func(blocks []stream.Block) error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.blocks != nil {
		return errors.New("a second RAM-START frame")
	}
	blocks, err := r.Out.Start(record)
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

// apply writes the pages that are newer than what came before, and puts what the
// connection keeps of them into its slots.
func (r *Receiver) apply(c *Connection, pages []link.Page) error {
	tags := make([]digest.Tag, len(pages))
	for i, p := range pages { // outside the lock: this is the work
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
	return r.RAM.Flush() // the pages' memory is used again
}

// page writes one page, if it is newer; mu is held.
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

// writeRAM writes a page to the guest's memory file. held: the page is not zero now, and slots
// may be lent to it.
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

// Sum of the digest, of all pages as they are here.
func (r *Receiver) Sum() digest.Sum {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.sum
}

// End the guest's memory, and hand its device state to QEMU.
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

// Written bytes of guest RAM that did not go through QEMU.
func (r *Receiver) Written() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.RAM.Written()
}

// Close the guest's memory. A connection that still writes gets an error.
func (r *Receiver) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.RAM.Close()
}
