package qemu

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"bumpless/migrate/gatewayapi"
	"bumpless/migrate/qmp"
	"bumpless/migrate/stream"
)

// populate lets QEMU take all of the guest's memory and map it, before the move
// begins: what is not there is missed here, and a page that is written here, or
// touched for the first time by a guest that has just been stopped for its move, is
// no page fault. Of 160 MiB it takes 16 ms, of 1 GiB 90 ms.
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
		property := map[string]any{"path": "/objects/" + b.ID, "property": "prealloc", "value": true}
		if err := q.Execute(ctx, "qom-set", property, nil); err != nil {
			return fmt.Errorf("take the guest's memory (is this host out of memory?): %w", err)
		}
	}
	return nil
}

// ramBlock is what the destination's QEMU has under a name: RAM, firmware, ROM or video
// memory. It can take a content of another size only if most is more than size.
type ramBlock struct{ size, most uint64 }

// queryBlocks asks QEMU for its blocks; none where it does not say them as expected.
func queryBlocks(ctx context.Context, q *qmp.Client) (map[string]ramBlock, error) {
	var answer struct {
		Text string `json:"human-readable-text"`
	}
	if err := q.Execute(ctx, "x-query-ramblock", nil, &answer); err != nil {
		return nil, err
	}
	return parseBlocks(answer.Text), nil
}

// parseBlocks reads QEMU's table (ram_block_format), a block a line behind the head:
//
//	Block Name    PSize              Offset               Used              Total                HVA  RO
//	   pc.bios    4 KiB  0x000000000a000000 0x0000000000040000 0x0000000000040000 0x00007f9074200000  ro
//
// nil for another format, or more blocks than a stream may have.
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

// fits refuses a guest whose blocks this QEMU has not, or not in their size: it would end
// when they are loaded, and say why in its log only.
func fits(here map[string]ramBlock, source []stream.Block) error {
	if len(here) == 0 {
		return nil // not known
	}
	for _, b := range source {
		have, is := here[b.Name]
		switch {
		case !is:
			return gatewayapi.Refuse(fmt.Errorf("the guest has memory %s at its source, and none of that name here: give it the same devices on both hosts", b.Name))
		case b.Size != have.size && (have.size == have.most || b.Size > have.most):
			return gatewayapi.Refuse(fmt.Errorf("the guest's memory %s has %d KiB at its source and %d KiB here: for firmware and ROMs install the same packages on both hosts (seabios, ovmf, ipxe-qemu), then start the guest anew where it is older",
				b.Name, b.Size>>10, have.size>>10))
		}
	}
	return nil
}
