package receive

import (
	"bytes"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"bumpless/migrate/digest"
	"bumpless/migrate/link"
	"bumpless/migrate/memory"
	"bumpless/migrate/memory/memorytest"
	"bumpless/migrate/stream"
)

const guestPages = 160

// guest is a Receiver whose memory file belongs to the test process.
type guest struct {
	*Receiver
	t      *testing.T
	shared *os.File
}

func newGuest(t *testing.T, mapped bool) guest {
	t.Helper()
	h, err := digest.NewHasher(make([]byte, 16))
	must(t, err)
	g := guest{&Receiver{Hasher: h, Out: stream.NewWriter(io.Discard, 4096)}, t,
		memorytest.Shared(t, guestPages*stream.PageSize)}
	g.RAM, err = memory.OpenRAM(os.Getpid())
	must(t, err)
	if mapped {
		must(t, memorytest.Populate(g.shared))
		g.RAM.MapIfCheap(time.Hour)
	}
	must(t, g.PassOn([]byte(memorytest.ConfigItem)))
	must(t, g.Start(memorytest.StartItem(guestPages*stream.PageSize), func([]stream.Block) error { return nil }))
	return g
}

// close closes the Receiver and the memory file, because OpenRAM ignores memory files if it finds two.
func (g guest) close() {
	g.Close()
	must(g.t, g.shared.Close())
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestSlotsAreValidated(t *testing.T) {
	data := make([]byte, link.PageSize)
	keep := func(slot uint32) link.Page { return link.Page{Kind: link.Keep, Slot: slot, Data: data} }
	delta := func(slot uint32) link.Page { return link.Page{Kind: link.Delta, Slot: slot, Data: []byte{0, 1, 7}} }
	same := func(index, slot uint32) link.Page {
		return link.Page{Block: 3, Index: index, Kind: link.Same, Slot: slot}
	}
	many := []link.Page{keep(0)}
	for range 65 {
		many = append(many, delta(0))
	}
	for name, c := range map[string]struct {
		limit int
		pages []link.Page
		want  string
	}{
		"all is well":         {2, []link.Page{keep(0), keep(1), delta(0), keep(0)}, ""},
		"past the limit":      {2, []link.Page{keep(0), keep(1), keep(2)}, "slot 2, but there are only 2 slots"},
		"nothing was granted": {0, []link.Page{keep(0)}, "slot 0, but there are only 0 slots"},
		"not in order":        {9, []link.Page{keep(1)}, "must be used consecutively"},
		"4 billion":           {9, []link.Page{keep(1<<32 - 1)}, "but there are only 9 slots"},
		"a delta to nothing":  {9, []link.Page{delta(0)}, "page 0 of block 0: it refers to cache slot 0, which is empty"},
		"the same as a slot":  {9, []link.Page{keep(0), same(7, 0), keep(0)}, ""},
		"the same as nothing": {9, []link.Page{keep(0), same(7, 1)},
			"page 7 of block 3: it refers to cache slot 1, which is empty"},
		"a malformed delta":     {9, []link.Page{keep(0), {Kind: link.Delta, Data: []byte{0x80}}}, "malformed"},
		"too many in one batch": {9, many, "too many"},
	} {
		k := (&Receiver{}).NewConnection(c.limit)
		err := k.restore(c.pages)
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: restore() = %v; want %q", name, err, c.want)
		}
	}
}

// A cache slot that points to a page of guest memory must keep the old content when that page is overwritten.
func TestSlotSurvivesPageOverwrite(t *testing.T) {
	one, other := bytes.Repeat([]byte{1}, link.PageSize), bytes.Repeat([]byte{2}, link.PageSize)
	keep := func(page, slot, version uint32, data []byte) link.Page {
		return link.Page{Kind: link.Keep, Index: page, Slot: slot, Version: version, Data: data}
	}
	for name, again := range map[string][]link.Page{
		"by zeros":                       {{Kind: link.Zero, Index: 5, Version: 2}},
		"by a whole page":                {{Kind: link.Whole, Index: 5, Version: 2, Data: other}},
		"for a second slot":              {keep(5, 1, 2, other)},
		"by a reference to another slot": {keep(6, 1, 1, other), {Kind: link.Same, Index: 5, Slot: 1, Version: 2}},
		"by what is too old":             {keep(5, 1, 1, other), {Kind: link.Whole, Index: 5, Version: 2, Data: other}},
	} {
		for i := range 4 {
			together := i%2 == 0
			g := newGuest(t, i/2 == 0)
			c := g.NewConnection(8)
			batches := [][]link.Page{append([]link.Page{keep(5, 0, 1, one)}, again...)}
			if !together {
				batches = [][]link.Page{batches[0][:1], again}
			}
			for _, pages := range append(batches, []link.Page{{Kind: link.Same, Index: 7, Slot: 0, Version: 1}}) {
				must(t, c.Write(pages))
			}
			if got := memorytest.Pages(t, g.shared)[7*link.PageSize]; got != string(one) {
				t.Errorf("page 5 written again %s, in one batch: %v: the slot holds %x; want ones", name, together,
					got[:min(2, len(got))])
			}
			g.close()
		}
	}
}

// A cached page needs no buffer as long as the guest's memory still has the same content.
func TestLentSlotNeedsNoBuffer(t *testing.T) {
	g := newGuest(t, true)
	defer g.close()
	c := g.NewConnection(guestPages)
	for i := range uint32(guestPages) {
		data := bytes.Repeat([]byte{byte(i + 1), byte(i >> 8)}, link.PageSize/2)
		must(t, c.Write([]link.Page{{Kind: link.Keep, Index: i, Slot: i, Version: 1, Data: data}}))
	}
	for slot, s := range c.slots {
		if s.own != nil {
			t.Fatalf("slot %d has a copy of its own; want none", slot)
		}
	}
	if n := len(c.slots); n != guestPages {
		t.Errorf("%d slots are used; want one for each page", n)
	}
}

func TestZeroRunStaysWithinRAM(t *testing.T) {
	for more, want := range map[uint16]bool{guestPages - 2: true, guestPages - 1: false, 1<<16 - 1: false} {
		g := newGuest(t, true)
		err := g.NewConnection(8).Write([]link.Page{{Kind: link.Zeros, Index: 1, Version: 1, More: more}})
		if (err == nil) != want {
			t.Errorf("Write() of page 1 and %d more of %d = %v; want no error: %v", more, guestPages, err, want)
		}
		g.close()
	}
}
