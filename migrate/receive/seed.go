package receive

import (
	"bumpless/migrate/digest"
	"bumpless/migrate/link"
	"bumpless/migrate/memory"
	"bumpless/migrate/stream"
)

// seedRun is the number of a seed's pages that are copied, freed and reported together (2 MiB).
const seedRun = 512

// Sow moves the pages of seed, an earlier copy of the guest's memory, into the guest's RAM as their version 1. It calls
// report for each part, and last with the number of all pages. The pages enter the digest as received pages do, so the
// seed's content need not be trusted. Sow skips what it cannot read, and a seed of the wrong size. It must follow
// Start.
func (r *Receiver) Sow(seed *memory.File, report func(link.Seeded) error) error {
	reported := 0
	if seed.Find(r.blocks) == nil && seed.Block() >= 0 && r.RAM.Has(seed.Block()) {
		block, buffer := seed.Block(), make([]byte, seedRun*stream.PageSize)
		for index, all := 0, int(r.blocks[block].Pages()); index < all; index += seedRun {
			run := buffer[:min(seedRun, all-index)*stream.PageSize]
			if seed.Consume(uint64(index)*stream.PageSize, run) != nil {
				break
			}
			tags, err := r.sowRun(block, index, run)
			if reported = r.first[block] + index + len(run)/stream.PageSize; err == nil {
				err = report(link.Seeded{End: uint64(reported), Tags: tags})
			}
			if err != nil {
				return err
			}
		}
	}
	if reported == len(r.pages) {
		return nil
	}
	return report(link.Seeded{End: uint64(len(r.pages))})
}

// sowRun writes consecutive pages, and returns their hashes from the first page that is not zero.
func (r *Receiver) sowRun(block, first int, run []byte) (tags []byte, err error) {
	var pages []link.Page
	var hashes []digest.Tag
	for index := first; len(run) > 0; index, run = index+1, run[stream.PageSize:] {
		data := memory.OrNil(run[:stream.PageSize])
		is := r.Hasher.Tag(block, uint64(index), data)
		if data != nil {
			pages = append(pages,
				link.Page{Block: uint8(block), Kind: link.Whole, Index: uint32(index), Version: 1, Data: data})
			hashes = append(hashes, is)
		}
		if len(pages) > 0 {
			tags = append(tags, is[:]...)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, p := range pages {
		if _, err := r.page(nil, p, uint64(p.Index), hashes[i]); err != nil {
			return nil, err
		}
	}
	return tags, r.RAM.Flush()
}
