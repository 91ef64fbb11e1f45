package send

import (
	"math/rand/v2"

	"bumpless/migrate/link"
	"bumpless/migrate/memory"
	"bumpless/migrate/stream"
)

// probesPerPass is the size of the sample that predicts how well the postponed pages shrink when they are sent as
// differences (deltas) from their earlier contents. One sample is measured in each pass over guest memory, at about 5
// µs of CPU time per page. If one page in eight does not shrink and the other deltas are tiny, the sample's mean is off
// by at most a fifth.
const probesPerPass = 256

// askProbes picks a sample of the pages whose transfer the policy has postponed. It assigns each page to the connection
// that caches its previous content, so that this connection can measure the size of the difference. The caller must
// hold mu.
func (t *Table) askProbes() {
	if !t.ahead {
		return // measuring needs the new content in the memory file and the old content in the cache
	}
	for c := range t.probes {
		t.probes[c] = t.probes[c][:0]
	}
	t.pages.Sample(probesPerPass, rand.IntN, func(at, connection int) {
		if connection < len(t.probes) {
			t.probes[connection] = append(t.probes[connection], at)
		}
	})
}

// takeProbes returns and clears the list of pages for which a connection should measure the difference from their
// cached contents. It returns nil once the guest is stopped.
func (t *Table) takeProbes(connection int) []int {
	t.mu.Lock()
	defer t.mu.Unlock()
	if connection >= len(t.probes) || t.pages.Stopped() {
		return nil
	}
	list := t.probes[connection]
	t.probes[connection] = nil
	return list
}

// probe measures how many bytes a sample of modified pages would take as differences from the contents in the
// connection's cache. It records the result for the downtime estimate.
func (t *Table) probe(connection int, s *contentCache) error {
	list := t.takeProbes(connection)
	if len(list) == 0 {
		return nil
	}
	var page memory.Page
	var uncached []int
	pages, bytes := 0, 0
	for _, at := range list {
		block := t.blockOf(at)
		index := uint64(at - t.first[block])
		if !t.memory.Has(block) {
			continue
		}
		if err := t.memory.Read(index*stream.PageSize, page[:]); err != nil {
			return err
		}
		if n, known := s.measure(block, index, &page); known {
			pages, bytes = pages+1, bytes+n
		} else {
			uncached = append(uncached, at)
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, at := range uncached { // without a base for a delta, the page is as large as it was the first time
		pages, bytes = pages+1, bytes+t.pages.LastSize(at)
	}
	t.pages.Sampled(pages, bytes)
	return nil
}

// measure returns the size in bytes of a page's new content as a delta, or the page size if the delta is not shorter.
// known is false if the page's previous content is not cached.
func (s *contentCache) measure(block int, index uint64, c *memory.Page) (n int, known bool) {
	at, known := s.slotOf(slotKey(uint8(block), uint32(index)))
	if !known || s.kept.at(at).content == nil {
		return 0, false
	}
	delta, ok := link.AppendDelta(s.measured[:0], s.kept.at(at).content[:], c[:])
	if s.measured = delta; !ok {
		return stream.PageSize, true
	}
	return len(delta), true
}
