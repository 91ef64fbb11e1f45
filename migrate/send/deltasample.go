package send

import (
	"math/rand/v2"

	"bumpless/migrate/link"
	"bumpless/migrate/memory"
	"bumpless/migrate/stream"
)

// probesPerPass is the number of held pages whose delta size is measured in each pass, at about 5 µs of CPU time each.
// If one page in eight needs a full transfer and the other deltas are tiny, the mean is off by at most a fifth.
const probesPerPass = 256

// askProbes picks a sample of the held pages and assigns each to the connection that caches its previous content, which
// then measures the delta. The caller must hold mu.
func (t *Table) askProbes() {
	if !t.ahead {
		return // contents are not in the memory file, or are not cached after sending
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

// takeProbes returns and clears the pages that a connection should measure. It returns nil once the guest is stopped.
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

// probe measures the delta sizes of the connection's sample pages against its cache, and records the result.
func (t *Table) probe(connection int, s *contentCache) error {
	list := t.takeProbes(connection)
	if len(list) == 0 {
		return nil
	}
	var page memory.Page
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
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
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
