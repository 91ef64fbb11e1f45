package send

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"bumpless/migrate/link"
	"bumpless/migrate/stream"
)

// The guest constantly rewrites many pages with a few distinct contents, and the cache of sent pages is small. The
// connections overtake each other and take over each other's pages. The destination must still get the guest's exact
// memory, and the memory digests of both sides must agree.
func TestReferencesCopyMemory(t *testing.T) {
	kinds, stolen := map[link.Kind]int{}, 0
	for seed := range uint64(60) {
		connections, slotsEach := 1+int(seed%3), []int{0, 1, 3, 8, movingPages}[seed/3%5]
		m := newMoving(t, seed, connections, slotsEach, link.LastKind)
		m.bare = seed%5 < 2
		contents := fewContents(m.random)
		guest := map[uint64][]byte{}
		slow := 0
		for round := range 40 {
			if round%4 == 0 {
				slow = m.random.IntN(connections + 1) // this connection sends nothing for a while
			}
			for range m.random.IntN(2 * movingPages) {
				offset := m.random.Uint64N(movingPages) * stream.PageSize
				must(t, m.table.Arrive(0, offset, m.rewrite(guest, contents, offset), 0))
			}
			// The guest frees eight consecutive pages.
			for i, from := uint64(0), m.random.Uint64N(movingPages-8); i < 8; i++ {
				offset := (from + i) * stream.PageSize
				guest[offset] = nil
				must(t, m.table.Arrive(0, offset, nil, 0))
			}
			for range m.random.IntN(12) {
				if c := m.random.IntN(connections); c != slow {
					if line, _ := m.table.pages.Line(c); line.Stolen {
						stolen++
					}
					m.send(c)
				}
				m.deliver(m.random.IntN(connections))
			}
		}
		m.finish(seed, guest)
		for kind, n := range m.kinds {
			kinds[kind] += n
		}
		if slotsEach == 0 && m.kinds[link.Same] > 0 {
			t.Errorf("seed %d: %v; want no references without slots", seed, m.kinds)
		}
	}
	if kinds[link.Same] < 1000 || kinds[link.Delta] < 1000 || kinds[link.Keep] < 1000 || kinds[link.Zeros] < 100 ||
		stolen < 50 {
		t.Errorf("kinds %v, %d batches stolen; want more for the test to be meaningful", kinds, stolen)
	}
}

// fewContents returns six page contents, some nearly equal and some entirely different.
func fewContents(random *rand.Rand) (list [][]byte) {
	for i := range 6 {
		page := make([]byte, stream.PageSize)
		for j := range page {
			page[j] = byte(i / 2)
			if i%3 == 2 {
				page[j] = byte(random.Uint32())
			}
		}
		page[i] = 0xff
		list = append(list, page)
	}
	return list
}

// rewrite sets a page to one of the contents, to a slightly changed content, or to zero.
func (m *moving) rewrite(guest map[uint64][]byte, contents [][]byte, offset uint64) []byte {
	page := bytes.Clone(contents[m.random.IntN(1+m.random.IntN(len(contents)))])
	switch m.random.IntN(8) {
	case 0:
		page = nil
	case 1, 2:
		page[m.random.IntN(len(page))] ^= byte(1 + m.random.IntN(255))
	}
	guest[offset] = page
	return page
}

func TestEqualContentIsSentOnce(t *testing.T) {
	m := newMoving(t, 1, 1, movingPages, link.LastKind)
	for i := range uint64(movingPages) {
		must(t, m.table.Arrive(0, i*stream.PageSize, fewContents(m.random)[i%2], 0))
	}
	m.finish(1, nil)
	if m.kinds[link.Keep] != 2 || m.kinds[link.Same] != movingPages-2 {
		t.Errorf("%v; want 2 kept contents, %d the same as those", m.kinds, movingPages-2)
	}
}

// Many consecutive zero pages take only a few bytes on the network.
func TestZeroPagesAreSentAsRuns(t *testing.T) {
	m := newMoving(t, 1, 1, 8, link.LastKind)
	for i := range uint64(movingPages) {
		must(t, m.table.Arrive(0, i*stream.PageSize, nil, 0))
	}
	m.send(0)
	if n := len(m.wires[0][0].Body); m.table.pages.Queued() != 0 || n != 12 {
		t.Errorf("%d pages are left, and %d bytes written; want 0, 12", m.table.pages.Queued(), n)
	}
	m.finish(1, nil)
}
