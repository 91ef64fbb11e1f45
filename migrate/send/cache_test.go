package send

import (
	"bytes"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"bumpless/migrate/digest"
	"bumpless/migrate/link"
	"bumpless/migrate/memory"
	"bumpless/migrate/memory/memorytest"
	"bumpless/migrate/receive"
	"bumpless/migrate/stream"
)

// moving simulates the transfer of a guest's memory from a table to a receiver. The test decides when each connection
// delivers its frames.
type moving struct {
	t      *testing.T
	random *rand.Rand
	table  *Table
	slots  []*contentCache
	keep   []*receive.Connection
	wires  [][]link.Frame // frames in flight on each connection
	dst    receive.Receiver
	out    bytes.Buffer // stream to the destination's QEMU
	// Destination's memory file, used for odd seeds and mapped for every fourth seed; if nil, all pages go to out.
	shared *os.File
	kinds  map[link.Kind]int
	bare   bool // the source caches only the hash of some pages that it sends for the first time
}

const movingPages = 160

var movingBlocks = []stream.Block{{Name: "pc.ram", Size: movingPages * stream.PageSize}}

func newMoving(t *testing.T, seed uint64, connections, slotsEach int, last link.Kind) *moving {
	h, err := digest.NewHasher(make([]byte, 16))
	must(t, err)
	m := &moving{t: t, random: rand.New(rand.NewPCG(seed, 1)), wires: make([][]link.Frame, connections),
		kinds: map[link.Kind]int{}}
	m.table = NewTable(rule{}, h, movingBlocks, 1000, nil)
	m.table.carry(connections, slotsEach > 0, last)
	for range connections {
		m.slots = append(m.slots, newContentCache(slotsEach, last >= link.Same))
	}
	m.dst.Hasher, m.dst.Out = h, stream.NewWriter(&m.out, 4096)
	if seed%2 == 1 {
		m.shared = memorytest.Shared(t, movingPages*stream.PageSize)
		m.dst.RAM, err = memory.OpenRAM(os.Getpid())
		must(t, err)
	}
	if seed%4 == 1 {
		must(t, memorytest.Populate(m.shared))
		m.dst.RAM.MapIfCheap(time.Hour)
	}
	for range connections {
		m.keep = append(m.keep, m.dst.NewConnection(slotsEach))
	}
	must(t, m.dst.PassOn([]byte(memorytest.ConfigItem)))
	must(t, m.dst.Start(memorytest.StartItem(movingPages*stream.PageSize), func([]stream.Block) error { return nil }))
	return m
}

// send takes a batch for a connection, if there is one.
func (m *moving) send(connection int) {
	if _, some := m.table.pages.Line(connection); !some {
		return
	}
	var b batch
	ok, err := m.table.take(connection, &b)
	for more := ok; more && err == nil; more, err = m.table.more(connection, &b) {
		m.shorten(connection, &b)
	}
	if must(m.t, err); !ok {
		m.t.Fatal("take() = false")
	}
	m.put(connection, &b)
}

// pack encodes the pages of a batch as deltas or references where possible, and sends it on the simulated connection.
func (m *moving) pack(connection int, b *batch) {
	m.shorten(connection, b)
	m.put(connection, b)
}

func (m *moving) shorten(connection int, b *batch) {
	for i := range b.contents {
		b.contents[i].bare = m.bare && m.random.IntN(2) == 0
	}
	m.slots[connection].rememberAndShorten(b)
}

func (m *moving) put(connection int, b *batch) {
	for _, p := range b.pages {
		m.kinds[p.Kind]++
	}
	m.wires[connection] = append(m.wires[connection],
		link.Frame{Count: uint16(len(b.pages)), Body: link.AppendPages(nil, b.pages)})
	m.table.put(b)
}

// deliver passes the oldest batch in flight on a connection to the receiver.
func (m *moving) deliver(connection int) {
	if len(m.wires[connection]) == 0 {
		return
	}
	f := m.wires[connection][0]
	m.wires[connection] = m.wires[connection][1:]
	pages, err := link.ReadPages(f.Body, int(f.Count), nil)
	must(m.t, err)
	must(m.t, m.keep[connection].Write(pages))
}

// finish sends and delivers the remaining pages, and compares the digests and the memories.
func (m *moving) finish(seed uint64, guest map[uint64][]byte) {
	for c := 0; m.table.pages.Queued() > 0; c = (c + 1) % len(m.wires) {
		m.send(c)
	}
	for c := range m.wires {
		for len(m.wires[c]) > 0 {
			m.deliver(c)
		}
	}
	if m.table.Digest() != m.dst.Sum() {
		m.t.Errorf("seed %d: the digests differ", seed)
	}
	memory := m.memory()
	for offset, want := range guest {
		if memory[offset] != string(want) {
			m.t.Fatalf("seed %d: page 0x%x differs: %d bytes of %x, want %d of %x", seed, offset, len(memory[offset]),
				[]byte(memory[offset])[:min(2, len(memory[offset]))], len(want), want[:min(2, len(want))])
		}
	}
	if m.shared != nil {
		m.dst.Close()
		must(m.t, m.shared.Close()) // OpenRAM ignores memory files if it finds two
	}
}

// memory returns the guest's pages as the destination's QEMU sees them.
func (m *moving) memory() map[uint64]string {
	must(m.t, m.dst.Out.End())
	must(m.t, m.dst.Out.Flush())
	streamed := memorytest.Streamed(m.t, &m.out)
	if m.shared == nil {
		return streamed
	}
	if len(streamed) > 0 {
		m.t.Fatalf("%d pages went through QEMU; want them in the memory that QEMU shares", len(streamed))
	}
	return memorytest.Pages(m.t, m.shared)
}

// The destination gets the guest's exact memory and the digests agree, however the connections reorder batches and
// however small the cache is.
func TestDeltasSurviveReordering(t *testing.T) {
	deltas := 0
	for seed := range uint64(60) {
		connections, slotsEach := 1+int(seed%3), []int{0, 1, 5, movingPages}[seed/3%4]
		m := newMoving(t, seed, connections, slotsEach, link.Delta)
		m.bare = seed%5 < 2
		guest := map[uint64][]byte{}
		for range 600 {
			switch c := m.random.IntN(connections); m.random.IntN(4) {
			case 0, 1:
				offset := m.random.Uint64N(movingPages) * stream.PageSize
				must(t, m.table.Arrive(0, offset, m.write(guest, offset), 0))
			case 2:
				m.send(c)
			case 3:
				m.deliver(c)
			}
		}
		m.finish(seed, guest)
		deltas += m.kinds[link.Delta]
		if m.kinds[link.Same]+m.kinds[link.Zeros] > 0 {
			t.Errorf("seed %d: %v; want no kinds that the destination does not know", seed, m.kinds)
		}
		if slotsEach == 0 && m.kinds[link.Delta]+m.kinds[link.Keep] > 0 {
			t.Errorf("seed %d: %v; want no deltas without slots", seed, m.kinds)
		}
	}
	if deltas < 1000 {
		t.Errorf("%d deltas in all; want at least 1000 for the test to be meaningful", deltas)
	}
}

// write changes a page: a few bytes, all of it, or to zeros (nil).
func (m *moving) write(guest map[uint64][]byte, offset uint64) []byte {
	page := bytes.Clone(guest[offset])
	if page == nil {
		page = make([]byte, stream.PageSize)
	}
	switch m.random.IntN(8) {
	case 0:
		guest[offset] = nil
		return nil
	case 1:
		for i := range page {
			page[i] = byte(m.random.Uint32())
		}
	default:
		page[m.random.IntN(len(page))] = byte(1 + m.random.IntN(255))
	}
	guest[offset] = page
	return page
}

func TestResentPagesStayCached(t *testing.T) {
	s := newContentCache(3, true)
	send := func(index int, fill byte) link.Kind {
		c := new(memory.Page)
		c[0] = fill
		b := batch{pages: []link.Page{{Kind: link.Keep, Index: uint32(index), Data: c[:]}},
			contents: []leaving{{Page: c, hash: digest.ContentHash{uint64(index), uint64(fill)}}}}
		s.rememberAndShorten(&b)
		return b.pages[0].Kind
	}
	send(1, 1)
	send(1, 2)
	for i := range 10 {
		send(100+i, 1)
		if kind := send(1, byte(3+i)); kind != link.Delta {
			t.Errorf("page 1 goes as kind %d after %d others; want a delta", kind, i+1)
		}
	}
	if s.kept.n != 3 || len(s.at) != 3 {
		t.Errorf("%d contents of %d pages are kept; want 3", s.kept.n, len(s.at))
	}
}

func TestReferenceNeedsFullHashMatch(t *testing.T) {
	s := newContentCache(3, true)
	for i, c := range []struct {
		hash digest.ContentHash
		want link.Kind
	}{{digest.ContentHash{1, 1}, link.Keep}, {digest.ContentHash{1, 2}, link.Keep},
		{digest.ContentHash{1, 2}, link.Same}, {digest.ContentHash{1, 1}, link.Keep}} {
		data := new(memory.Page)
		b := batch{pages: []link.Page{{Kind: link.Keep, Index: uint32(i), Data: data[:]}},
			contents: []leaving{{Page: data, hash: c.hash}}}
		s.rememberAndShorten(&b)
		if got := b.pages[0].Kind; got != c.want {
			t.Errorf("content %d with hash %v goes as kind %d; want %d", i, c.hash, got, c.want)
		}
	}
}

// On a fast link, the source caches only the hash of a page that it sends for the first time. Equal pages can still be
// sent as references to that page, but its next content must be sent in full.
func TestHashOnlyPageIsResentInFull(t *testing.T) {
	s := newContentCache(3, true)
	for i, c := range []struct {
		index uint32
		fill  byte
		want  link.Kind
		spare int
	}{{1, 1, link.Keep, 1}, {2, 1, link.Same, 1}, {1, 2, link.Keep, 0}, {1, 3, link.Delta, 1}, {3, 3, link.Same, 1}} {
		data := new(memory.Page)
		data[0] = c.fill
		b := batch{pages: []link.Page{{Kind: link.Keep, Index: c.index, Data: data[:]}}, at: []int{0},
			contents: []leaving{{data, digest.ContentHash{uint64(c.fill)}, true}}}
		s.rememberAndShorten(&b)
		if got := b.pages[0].Kind; got != c.want || len(b.spare) != c.spare {
			t.Errorf("sending %d: page %d goes as kind %d and %d contents are spare; want %d and %d", i, c.index, got,
				len(b.spare), c.want, c.spare)
		}
	}
}
