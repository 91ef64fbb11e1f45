package receive

import (
	"errors"
	"fmt"

	"bumpless/migrate/link"
	"bumpless/migrate/memory"
	"bumpless/migrate/stream"
)

// Connection receives the memory pages that arrive on one network connection. It caches page contents in numbered slots
// that the sender chooses, because a later page may be sent as a difference (delta) from a cached content or as a
// reference to it.
//
// Most cached contents are also in the guest's memory. If that memory is readable, such a slot only points to the
// guest's page, and the content is copied just before that page is overwritten. Copying every cached content would take
// up to half as much memory as the guest's RAM, and allocating it would slow the move down.
type Connection struct {
	limit int
	count int               // number of cache slots in use
	fresh map[uint32][]byte // contents that the current batch of pages puts into cache slots
	whole [link.MaxShortPages]memory.Page

	r     *Receiver // r.mu guards the fields below, which other connections also access
	slots []kept
	lent  map[uint32]uint32 // maps a guest page to 1 + the number of the cache slot that points to it
	pool  memory.Pool
}

// kept is a cached page content, stored either in its own buffer or in a page of the guest's RAM.
type kept struct {
	own *memory.Page // nil if the content is in the guest's RAM
	to  uint32       // index of the RAM page that has the content
}

// NewConnection returns a Connection that caches up to the given number of received pages.
func (r *Receiver) NewConnection(slots int) *Connection {
	c := &Connection{limit: slots, fresh: map[uint32][]byte{}, lent: map[uint32]uint32{}, r: r}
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

// restore reconstructs the full content of each page that was sent as a difference from a cached page or as a reference
// to one. The contents stay valid until the next call.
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
				return fmt.Errorf("page %d of block %d: it refers to cache slot %d, which is empty, "+
					"or its batch has too many such references", p.Index, p.Block, p.Slot)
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

// use validates the number of the cache slot in which the source wants a page stored. New slots must be used
// consecutively, so that a hostile source cannot cause a large allocation by naming a high slot number.
func (c *Connection) use(p *link.Page) error {
	switch at := int64(p.Slot); {
	case at >= int64(c.limit):
		return fmt.Errorf("page %d of block %d: it names cache slot %d, but there are only %d slots",
			p.Index, p.Block, p.Slot, c.limit)
	case at == int64(c.count):
		c.count++
	case at > int64(c.count):
		return errors.New("the source skipped a cache slot; new slots must be used consecutively")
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
		return c.r.RAM.Read(uint64(s.to)*stream.PageSize, into)
	}
	copy(into, s.own[:])
	return nil
}

// put stores a page's content in its cache slot. lend is true if the guest's RAM now has the same content, in which
// case the slot may point to that page instead of holding a copy. The caller must hold the Receiver's mu.
func (c *Connection) put(p link.Page, lend bool) {
	if int(p.Slot) == len(c.slots) {
		c.slots = append(c.slots, kept{own: c.pool.Get()})
	}
	s := &c.slots[p.Slot]
	if s.own == nil {
		delete(c.lent, s.to)
	}
	to := p.Index
	if lend = lend && c.lent[to] == 0; lend {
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

// preserve must be called before a page of guest RAM is overwritten. Each cache slot that points to the page gets its
// own copy of the old content. The given slot of writer is skipped, because it is about to get
// the new content. The caller must hold mu.
func (r *Receiver) preserve(page uint64, writer *Connection, slot uint32) error {
	for _, c := range r.connections {
		lent := c.lent[uint32(page)]
		if lent == 0 || c == writer && lent == slot+1 {
			continue
		}
		s := &c.slots[lent-1]
		s.own = c.pool.Get()
		delete(c.lent, uint32(page))
		if err := r.RAM.Flush(); err != nil {
			return err
		}
		if err := r.RAM.Read(page*stream.PageSize, s.own[:]); err != nil {
			return err
		}
	}
	return nil
}
