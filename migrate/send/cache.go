package send

import (
	"bumpless/migrate/digest"
	"bumpless/migrate/link"
	"bumpless/migrate/memory"
)

// contentCache holds the page contents that one connection has carried. Both ends keep them in numbered slots, so that
// a changed page can be sent as a delta.
//
// Both ends update their slots in the same sequence, which TCP and TLS preserve. A delta therefore always finds its
// base content in its slot, whatever the other connections carry, and yields the full content of its version. The
// destination computes the tag from that content, so the digest still proves what QEMU received. Only the source fills
// and evicts slots. A cache bug at either end produces a different content, a different digest and thus a rollback.
//
// For a page that is sent once over a fast link, or late in a large guest's first copy, the source keeps only the hash
// and the destination keeps the content.
// Such a slot can serve as a reference, but not as the base of a delta.
//
// Any page whose content equals a slot's content is sent as a reference, which is just the slot's number. That page
// gets no slot of its own, so later changes to the slot do not affect it. Its next content is sent in full, or as a
// delta against its own slot if it has one.
type contentCache struct {
	limit int
	same  bool // the destination accepts references to cached contents (link.Same)
	kept  slotList
	at    map[uint64]uint32 // slot of each page, by slotKey
	// Maps the first 8 bytes of a content's hash to the slot that most recently got that content.
	holding  map[uint64]uint32
	hand     int
	scratch  []byte // the batch's deltas
	measured []byte // buffer for the deltas that measure computes
}

// slot is a cached page content.
type slot struct {
	content *memory.Page       // nil if only the hash is cached
	hash    digest.ContentHash // hash of the content
	owner   uint64             // slotKey of the page that the slot belongs to
	used    bool               // used since the eviction scan last passed this slot; see place
}

// slotList is a list of slots. It is stored in chunks, so that growing it does not copy the slots.
type slotList struct {
	chunks []*[slotChunk]slot
	n      int
}

const slotChunk = 1024

func (l *slotList) at(i int) *slot { return &l.chunks[i/slotChunk][i%slotChunk] }

func (l *slotList) add() (at int) {
	if l.n%slotChunk == 0 {
		l.chunks = append(l.chunks, new([slotChunk]slot))
	}
	l.n++
	return l.n - 1
}

func newContentCache(limit int, same bool) *contentCache {
	return &contentCache{limit: limit, same: same, at: map[uint64]uint32{}, holding: map[uint64]uint32{}}
}

// rememberAndShorten shrinks the pages newly added to a batch, and caches their contents. A page that equals a cached
// page becomes a reference to it. A page whose earlier content is cached becomes the difference (delta) from that
// content. Buffers that are no longer needed are added to b.spare.
func (s *contentCache) rememberAndShorten(b *batch) {
	if b.shortened == 0 {
		s.scratch = s.scratch[:0]
	}
	next := 0
	for i := b.shortened; i < len(b.pages); i++ {
		p := &b.pages[i]
		if p.Data == nil {
			continue
		}
		if c := s.page(p, b.contents[next]); c != nil {
			b.spare = append(b.spare, c)
		}
		if p.Kind == link.Whole || p.Kind == link.Keep {
			b.long++
		}
		next++
	}
	b.contents, b.shortened = b.contents[:0], len(b.pages)
}

// page encodes one page as a reference to an equal cached page or as a difference (delta) from its earlier content, if
// possible, and caches its new content. It returns a buffer that can be freed once the batch is written, or nil.
//
// If c.bare is set and the page is sent for the first time, only its hash is cached. Most pages are sent only once, and
// caching their contents took a sixth of the source's CPU time, which is the bottleneck on a fast link. Such a page is
// sent in full the second time too, and as a delta after that.
func (s *contentCache) page(p *link.Page, c leaving) (spare *memory.Page) {
	if s.limit == 0 {
		p.Kind = link.Whole
		return c.Page
	}
	if at, ok := s.holds(c.hash); ok && s.same {
		s.kept.at(at).used = true
		p.Kind, p.Slot, p.Data = link.Same, uint32(at), nil
		return c.Page
	}
	if p.Kind == link.Whole {
		return c.Page
	}
	key := slotKey(p.Block, p.Index)
	at, known := s.slotOf(key)
	if !known {
		at = s.place()
		s.at[key], s.kept.at(at).owner = uint32(at), key
	}
	k := s.kept.at(at)
	p.Slot = uint32(at)
	k.used = known
	if known && k.content != nil {
		from := len(s.scratch)
		var ok bool
		if s.scratch, ok = link.AppendDelta(s.scratch, k.content[:], p.Data); ok {
			p.Kind, p.Data = link.Delta, s.scratch[from:len(s.scratch):len(s.scratch)]
		}
	}
	s.forget(at)
	s.holding[c.hash[0]], k.hash = uint32(at), c.hash
	if c.bare && !known && k.content == nil {
		return c.Page
	}
	spare, k.content = k.content, c.Page
	return spare
}

// slotKey returns the key that identifies a page in the cache.
func slotKey(block uint8, index uint32) uint64 { return uint64(block)<<32 | uint64(index) }

// slotOf returns the slot that belongs to the page with the given key.
func (s *contentCache) slotOf(key uint64) (at int, known bool) {
	n, known := s.at[key]
	return int(n), known
}

// holds returns the slot that holds the content with the given hash.
func (s *contentCache) holds(hash digest.ContentHash) (at int, ok bool) {
	n, ok := s.holding[hash[0]]
	return int(n), ok && s.kept.at(int(n)).hash == hash
}

// forget removes a cache slot from the index that finds slots by the hash of their content.
func (s *contentCache) forget(at int) {
	if other, ok := s.holds(s.kept.at(at).hash); ok && other == at {
		delete(s.holding, s.kept.at(at).hash[0])
	}
}

// place returns a cache slot for a page that has none. If the cache is full, it evicts a slot with the clock (second
// chance) algorithm, which skips slots that were used since its previous round.
func (s *contentCache) place() int {
	if s.kept.n < s.limit {
		return s.kept.add()
	}
	for {
		at := s.hand
		s.hand = (s.hand + 1) % s.kept.n
		k := s.kept.at(at)
		if !k.used {
			delete(s.at, k.owner)
			return at
		}
		k.used = false
	}
}
