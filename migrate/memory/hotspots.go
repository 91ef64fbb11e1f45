package memory

import (
	"hash/maphash"

	"bumpless/migrate/pages"
	"bumpless/migrate/stream"
)

// Hotspots finds the regions that a guest keeps writing by comparing hashes of pages from its memory file.
type Hotspots struct {
	*pages.Hotspots[uint64]
	seed maphash.Seed
}

// FindHotspots hashes a sample of the guest's pages for later comparison by IsHot.
func FindHotspots(memory *File) (*Hotspots, error) {
	size, err := memory.size()
	if err != nil {
		return nil, err
	}
	h := &Hotspots{seed: maphash.MakeSeed()}
	var page Page
	h.Hotspots, err = pages.FindHotspots(int(size/stream.PageSize), func(at int) (uint64, error) {
		err := memory.Read(uint64(at)*stream.PageSize, page[:])
		return maphash.Bytes(h.seed, page[:]), err
	})
	return h, err
}

// IsHot reports whether the guest is writing near the given page. data is the page's content from QEMU's first pass
// over memory, or nil for a zero page. It is compared with the sample that FindHotspots took.
func (h *Hotspots) IsHot(page uint64, data []byte) bool {
	if h == nil {
		return false
	}
	return h.Around(int(page), func() uint64 {
		if data == nil {
			data = zeros[:]
		}
		return maphash.Bytes(h.seed, data)
	})
}
