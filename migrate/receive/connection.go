package receive

import (
	"errors"
	"fmt"

	"bumpless/migrate/link"
	"bumpless/migrate/memory"
	"bumpless/migrate/stream"
)

// Connection receives the pages of one connection. It caches page contents in numbered slots that the sender chooses,
// because later pages refer to them as the base of a delta or as identical content.
//
// Most slots have the same content as a page of the guest's memory. If that memory is readable, such a slot is "lent"
// to the page: it only points to the page, and copies the content just before the page is overwritten. Copying every
// slot would take up to half as much memory as the guest's RAM, and the move would wait for the allocation.
type Connection struct {
	limit int
	count int               // number of slots in use
	fresh map[uint32][]byte // new contents of the slots that the current batch changes
	whole [link.MaxShortPages]memory.Page

	r     *Receiver // r.mu guards the fields below, which other connections also access
	slots []kept
	lent  []uint32 // for each RAM page, 1 + the slot that points to it; 0 if none
	pool  memory.Pool
}

// kept is the content of a slot, stored either in its own buffer or in a page of the guest's RAM.
type kept struct {
	own *memory.Page // nil if the content is in the guest's RAM
	to  uint64       // index of the RAM page that has the content
}

// NewConnection returns a Connection with a cache of the given number of slots.
func (r *Receiver) NewConnection(slots int) *Connection {
	c := &Connection{limit: slots, fresh: map[uint32][]byte{}, r: r}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.connections = append(r.connections, c)
	return c
}

// Write writes each page of a batch to the guest's memory if it is newer than the version there. Write modifies pages
// and their contents. The caller may reuse them afterwards.
func (c *Connection) Write(pages []link.Page) error {
	if err := c.restore(pages); err != nil {
		return err
	}
	return c.r.apply(c, pages)
}

// restore expands deltas and references to full page contents, which stay valid until the next call.
func (c *Connection) restore(pages []link.Page) error {
	clear(c.fresh)
	short := 0
	for i := range pages {
		p := &pages[i]
		switch p.Kind {
		case link.Keep:
			if err := c.use(p); err != nil {
				return err
			}
			c.fresh[p.Slot] = p.Data
		case link.Delta, link.Same:
			if int64(p.Slot) >= int64(c.count) || short == len(c.whole) {
				return fmt.Errorf("page %d of block %d: it refers to slot %d, which is empty, "+
					"or too many are in one batch", p.Index, p.Block, p.Slot)
			}
			whole := c.whole[short][:]
			if err := c.read(p.Slot, whole); err != nil {
				return err
			}
			short++
			if p.Kind == link.Delta {
				if err := link.ApplyDelta(whole, p.Data); err != nil {
					return fmt.Errorf("page %d of block %d: %w", p.Index, p.Block, err)
				}
				c.fresh[p.Slot] = whole
			}
			p.Data = whole
		}
	}
	return nil
}

// use validates a slot that the source writes to. New slots must be used consecutively, so that memory use grows with
// the data received and not with a slot number that a frame claims.
func (c *Connection) use(p *link.Page) error {
	switch at := int64(p.Slot); {
	case at >= int64(c.limit):
		return fmt.Errorf("page %d of block %d: slot %d, there are %d", p.Index, p.Block, p.Slot, c.limit)
	case at == int64(c.count):
		c.count++
	case at > int64(c.count):
		return errors.New("slots are not used in order")
	}
	return nil
}

// read copies a slot's content to into.
func (c *Connection) read(slot uint32, into []byte) error {
	if fresh, ok := c.fresh[slot]; ok {
		copy(into, fresh)
		return nil
	}
	c.r.mu.Lock()
	defer c.r.mu.Unlock()
	s := &c.slots[slot]
	if s.own == nil {
		return c.r.RAM.Read(s.to*stream.PageSize, into)
	}
	copy(into, s.own[:])
	return nil
}

// put stores a page's content in its slot. If lend is true, the guest's RAM has the same content, so the slot may point
// to it instead of copying it. The caller must hold the Receiver's mu.
func (c *Connection) put(p link.Page, lend bool) {
	if int(p.Slot) == len(c.slots) {
		c.slots = append(c.slots, kept{own: c.pool.Get()})
	}
	s := &c.slots[p.Slot]
	if s.own == nil {
		c.lent[s.to] = 0
	}
	to := uint64(p.Index)
	if lend = lend && c.lends(to) == 0; lend {
		if s.own != nil {
			c.pool.Put(s.own)
		}
		s.own, s.to, c.lent[to] = nil, to, p.Slot+1
		return
	}
	if s.own == nil {
		s.own = c.pool.Get()
	}
	copy(s.own[:], p.Data)
}

// lends returns 1 + the number of the slot that points to a RAM page, or 0 if there is none.
func (c *Connection) lends(page uint64) uint32 {
	if c.lent == nil {
		c.lent = make([]uint32, c.r.blocks[c.r.RAM.Block()].Pages())
	}
	return c.lent[page]
}

// preserve copies a RAM page that is about to be overwritten into the slots that point to it. It skips the given slot
// of the connection but, which is about to get the new content. The caller must hold mu.
func (r *Receiver) preserve(page uint64, but *Connection, slot uint32) error {
	for _, c := range r.connections {
		lent := c.lends(page)
		if lent == 0 || c == but && lent == slot+1 {
			continue
		}
		s := &c.slots[lent-1]
		s.own = c.pool.Get()
		c.lent[page] = 0
		if err := r.RAM.Flush(); err != nil {
			return err
		}
		if err := r.RAM.Read(page*stream.PageSize, s.own[:]); err != nil {
			return err
		}
	}
	return nil
}
