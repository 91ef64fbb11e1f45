package send

import (
	"bytes"
	"slices"
	"testing"

	"bumpless/migrate/digest"
	"bumpless/migrate/memory"
	"bumpless/migrate/memory/memorytest"
	"bumpless/migrate/policy"
	"bumpless/migrate/stream"
)

// hotspotStride is the distance between the sampled pages of a small guest.
const hotspotStride = 16

// spotted returns a table that has sampled the guest's memory file to detect frequently written regions, and a function
// that writes a page of that file.
func spotted(t *testing.T, pages int) (*Table, func(page int, fill byte)) {
	t.Helper()
	h, err := digest.NewHasher(make([]byte, 16))
	must(t, err)
	file := memorytest.Shared(t, pages*stream.PageSize)
	write := func(page int, fill byte) {
		_, err := file.WriteAt(bytes.Repeat([]byte{fill}, stream.PageSize), int64(page)*stream.PageSize)
		must(t, err)
	}
	for page := range pages {
		write(page, byte(page)|1)
	}
	again := func(p policy.Page, _ uint32) bool { return p.Dirtied > 1 }
	blocks := []stream.Block{{Name: "pc.ram", Size: uint64(pages) * stream.PageSize},
		{Name: "vram", Size: stream.PageSize}}
	b := NewTable(rule{Has: policy.Traits{ReadAhead: true}, Holds: again}, h, blocks, 1000, memory.NewFile(file, 0))
	b.Hotspots, err = memory.FindHotspots(b.memory)
	must(t, err)
	return b, write
}

// bring reads the first pages of the guest's memory file and adds them to the table, as QEMU's migration stream would.
func (b *Table) bring(t *testing.T, pages int) {
	t.Helper()
	for at := range pages {
		var c memory.Page
		must(t, b.memory.Read(uint64(at)*stream.PageSize, c[:]))
		must(t, b.Arrive(0, uint64(at)*stream.PageSize, c[:], 0))
	}
}

func TestHotspotsAreSentLast(t *testing.T) {
	const pages = 6 * hotspotStride
	b, write := spotted(t, pages)
	write(2*hotspotStride, 200)   // a sampled page
	write(4*hotspotStride+1, 201) // between two sampled pages
	b.bring(t, pages)
	b.page(t, 1, 0, 7) // a block that is not in the memory file
	if held := b.pages.Held(); held != hotspotStride {
		t.Errorf("%d pages are held; want the %d around the one that was written", held, hotspotStride)
	}
	if b.stored != pages-hotspotStride+1 {
		t.Errorf("%d contents are kept; want none of those that are held, they are read when they are sent", b.stored)
	}
	write(2*hotspotStride+3, 202)
	first := b.takeAll(t)
	if i := slices.IndexFunc(first, func(s sent) bool { return s.block == 0 && s.index/hotspotStride == 2 }); i >= 0 {
		t.Errorf("page %d was sent with the rest", first[i].index)
	}
	b.EndPass(policy.LinkState{})
	b.ReleaseAll()
	last := b.takeAll(t)
	if len(last) != hotspotStride || last[0].fill != 200 || last[3].fill != 202 {
		t.Errorf("sent after ReleaseAll: %v; want the %d held pages with their current contents", last, hotspotStride)
	}
}
