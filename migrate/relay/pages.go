package relay

import (
	"sync"

	"bumpless/migrate/link"
	"bumpless/migrate/relay/trunk"
	"bumpless/migrate/stream"
)

// page is the content of one page of a guest.
type page [stream.PageSize]byte

// pageID identifies a guest page by its RAM block (the upper 16 bits) and its index in that block.
type pageID uint64

func newPageID(block int, offset uint64) pageID {
	return pageID(uint64(block)<<48 | offset/stream.PageSize)
}

func (p pageID) block() int     { return int(p >> 48) }
func (p pageID) offset() uint64 { return uint64(p) & (1<<48 - 1) * stream.PageSize }

// leastPages is how many pages a migration may queue even if memory is exhausted, so that it always makes progress.
const leastPages = 64

// pageStore is the FIFO queue of pages to send, each with its newest content. It also caches the content that was last
// sent for each page, called its base. A page that equals its base is skipped, and a slightly changed page is sent as
// the difference from its base.
type pageStore struct {
	memory *trunk.Memory

	mu      sync.Mutex
	changed sync.Cond
	queue   []pageID
	waiting map[pageID]*page // a nil page is all zero
	bases   map[pageID]*page
	limit   int64 // maximum size of the queue in bytes
	closed  bool
	idle    bool // the sender has sent every page that it has dequeued, and is waiting

	superseded int64 // count of pages that were rewritten while queued
}

func newPageStore(memory *trunk.Memory) *pageStore {
	s := &pageStore{
		memory:  memory,
		waiting: map[pageID]*page{},
		bases:   map[pageID]*page{},
		limit:   leastPages * stream.PageSize,
	}
	s.changed.L = &s.mu
	return s
}

// spare is a pool of page buffers.
var spare = sync.Pool{New: func() any { return new(page) }}

// put queues a page's newest content. data is nil for a zero page. put blocks while the queue is full, and returns
// false if the store is closed.
func (s *pageStore) put(at pageID, data []byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for !s.closed && !s.hasRoom(at, data != nil) {
		s.changed.Wait()
	}
	if s.closed {
		return false
	}
	have, waits := s.waiting[at]
	switch {
	case data == nil:
		s.release(have)
		have = nil
	case have == nil:
		have = spare.Get().(*page)
		fallthrough
	default:
		copy(have[:], data)
	}
	s.waiting[at] = have
	if waits {
		s.superseded++
		return true
	}
	s.queue = append(s.queue, at)
	s.changed.Broadcast()
	return true
}

// hasRoom reports whether the page can be queued, and if so reserves memory for it. If memory is short, it evicts
// cached contents of pages that were sent earlier.
func (s *pageStore) hasRoom(at pageID, content bool) bool {
	have, waits := s.waiting[at]
	few := len(s.waiting) < leastPages
	if !waits && !few && int64(len(s.waiting))*stream.PageSize >= s.limit {
		return false
	}
	if !content || have != nil {
		return true
	}
	for s.memory.Take(stream.PageSize) == 0 {
		if s.forgetBase() {
			continue
		}
		if !few {
			return false
		}
		s.memory.Overdraw(stream.PageSize)
		return true
	}
	return true
}

func (s *pageStore) forgetBase() bool {
	for at, b := range s.bases {
		delete(s.bases, at)
		s.release(b)
		return true
	}
	return false
}

// release frees a page's memory. The caller must hold s.mu.
func (s *pageStore) release(p *page) {
	if p != nil {
		s.memory.Give(stream.PageSize)
		spare.Put(p)
	}
}

// next dequeues the oldest page. base is the content that was last sent for that page, or nil if it is not cached. The
// caller must return both buffers by calling sent. ok is false if the queue is empty.
func (s *pageStore) next() (at pageID, data, base *page, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.queue) == 0 {
		return 0, nil, nil, false
	}
	at, s.queue = s.queue[0], s.queue[1:]
	data, base = s.waiting[at], s.bases[at]
	delete(s.waiting, at)
	delete(s.bases, at)
	s.changed.Broadcast()
	return at, data, base, true
}

// keepBases is the fraction of memory that must be free before another sent page is cached. The cached content lets the
// page's next version be sent as a difference.
const keepBases = 0.2

// sent takes back the buffers that next returned. If memory allows, it caches data, so that the page's next version can
// be sent as a difference from it.
func (s *pageStore) sent(at pageID, data, base *page) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if data != nil && !s.closed && (base != nil || s.memory.Free() > keepBases) {
		s.bases[at] = data
	} else {
		s.release(data)
	}
	s.release(base)
}

// await marks the sender as idle and blocks until a page is queued. It returns false if the store is closed.
func (s *pageStore) await() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.idle = true
	s.changed.Broadcast()
	for len(s.queue) == 0 && !s.closed {
		s.changed.Wait()
	}
	s.idle = false
	return !s.closed
}

// flush waits until every page has been sent.
func (s *pageStore) flush() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for !s.closed && !(s.idle && len(s.queue) == 0) {
		s.changed.Wait()
	}
}

// setLimit sets the maximum size of the queue in bytes.
func (s *pageStore) setLimit(bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.limit = bytes
	s.changed.Broadcast()
}

// content returns the size of the queue in bytes.
func (s *pageStore) content() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return int64(len(s.waiting)) * stream.PageSize
}

// known returns the result of applying delta to the page's newest content. ok is false if the store does not have the
// page.
func (s *pageStore) known(at pageID, delta []byte) (content []byte, ok bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, waits := s.waiting[at]
	if !waits {
		if p = s.bases[at]; p == nil {
			return nil, false, nil
		}
	}
	whole := new(page) // zeros
	if p != nil {
		*whole = *p
	}
	return whole[:], true, link.ApplyDelta(whole[:], delta)
}

// close frees all pages and wakes all blocked callers.
func (s *pageStore) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, list := range []map[pageID]*page{s.waiting, s.bases} {
		for _, p := range list {
			s.release(p)
		}
		clear(list)
	}
	s.queue = nil
	s.changed.Broadcast()
}
