package qemu

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"bumpless/migrate/migratorapi"
	"bumpless/migrate/qmp"
	"bumpless/migrate/stream"
)

// populate makes the destination's QEMU allocate and map all of the guest's memory, from the lowest address up. A
// memory shortage is then detected before the stop, and the resumed guest's first accesses cause no page faults. QEMU
// answers no command and does not read its stream meanwhile.
func populate(ctx context.Context, q *qmp.Client) error {
	var backends []struct {
		ID       string `json:"id"`
		Share    bool   `json:"share"`
		Prealloc bool   `json:"prealloc"`
	}
	if err := q.Execute(ctx, "query-memdev", nil, &backends); err != nil {
		return err
	}
	for _, b := range backends {
		if !b.Share || b.Prealloc || b.ID == "" {
			continue
		}
		set := func(property string, value any) error {
			return q.Execute(ctx, "qom-set", map[string]any{"path": "/objects/" + b.ID, "property": property,
				"value": value}, nil)
		}
		err := set("prealloc-threads", 1) // several threads would each begin at another address
		if err == nil {
			err = set("prealloc", true)
		}
		if err != nil {
			return fmt.Errorf("allocate the guest's memory (is this host out of memory?): %w", err)
		}
	}
	return nil
}

// ramBlock is the current size (size) and the maximum size (most) of one of QEMU's memory blocks: RAM, firmware, ROM or
// video memory. QEMU can resize the block to match the source's only if most exceeds size.
type ramBlock struct{ size, most uint64 }

// queryBlocks returns QEMU's memory blocks by name, or nil if the reply has an unexpected format.
func queryBlocks(ctx context.Context, q *qmp.Client) (map[string]ramBlock, error) {
	var answer struct {
		Text string `json:"human-readable-text"`
	}
	if err := q.Execute(ctx, "x-query-ramblock", nil, &answer); err != nil {
		return nil, err
	}
	return parseBlocks(answer.Text), nil
}

// parseBlocks parses QEMU's table of blocks (ram_block_format), which has a header and one line for each block:
//
//	Block Name    PSize              Offset               Used              Total                HVA  RO
//	   pc.bios    4 KiB  0x000000000a000000 0x0000000000040000 0x0000000000040000 0x00007f9074200000  ro
//
// It returns nil if the format differs or there are more than stream.MaxBlocks blocks.
func parseBlocks(text string) map[string]ramBlock {
	blocks := map[string]ramBlock{}
	_, rest, _ := strings.Cut(text, "\n")
	for line := range strings.Lines(rest) {
		f := strings.Fields(line)
		if len(f) != 8 || len(blocks) == stream.MaxBlocks {
			return nil
		}
		size, err := strconv.ParseUint(f[4], 0, 64)
		if err != nil {
			return nil
		}
		most, err := strconv.ParseUint(f[5], 0, 64)
		if err != nil {
			return nil
		}
		blocks[f[0]] = ramBlock{size, most}
	}
	return blocks
}

// fits refuses the move if one of the source's memory blocks is missing from the destination's QEMU or has an
// incompatible size there. QEMU would otherwise exit while loading the block, and give the reason only in its own log.
func fits(here map[string]ramBlock, source []stream.Block) error {
	if len(here) == 0 {
		return nil // QEMU's list of blocks could not be parsed, so skip the check
	}
	for _, b := range source {
		have, is := here[b.Name]
		switch {
		case !is:
			return migratorapi.Refuse(fmt.Errorf("the guest has memory %s at its source, and none of that name here: "+
				"give it the same devices on both hosts", b.Name))
		case b.Size != have.size && (have.size == have.most || b.Size > have.most):
			return migratorapi.Refuse(fmt.Errorf("the guest's memory %s has %d KiB at its source and %d KiB here: "+
				"for firmware and ROMs install the same packages on both hosts (seabios, ovmf, ipxe-qemu), "+
				"then restart the guest if it still uses the older version",
				b.Name, b.Size>>10, have.size>>10))
		}
	}
	return nil
}
