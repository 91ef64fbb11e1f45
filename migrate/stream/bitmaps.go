package stream

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
)

// A disk's dirty bitmaps record what has changed since the last backup. They migrate with the guest if QEMU's
// capability dirty-bitmaps is set, as Proxmox does. A section before the memory pages only announces them
// (migration/block-dirty-bitmap.c), in the format below. Their contents follow the last memory section.
//
//	01 section id, "dirty-bitmap", versions | flags [node] [bitmap] granularity flags | … | 01 | footer
const (
	bitmapSection = "dirty-bitmap"
	bitmapEnd     = 0x01
	bitmapName    = 0x04
	bitmapNode    = 0x08
	bitmapStart   = 0x10
	maxBitmaps    = 4096 // limit on announced bitmaps
)

// TakeBitmaps makes Next return announcements of dirty bitmaps as items instead of an error. It also allows the
// POSTCOPY_ADVISE command that QEMU sends when the capability is set.
func (r *Reader) TakeBitmaps() { r.bitmaps = true }

// announced reads the rest of a section that announces bitmaps. raw holds the section's header.
func (r *Reader) announced(raw []byte, id uint32) (Item, error) {
	for range maxBitmaps {
		flags, err := r.u8("bitmap")
		if err != nil {
			return Item{}, err
		}
		raw = append(raw, flags)
		if flags == bitmapEnd {
			footer, err := r.footerOf(id)
			return Item{Kind: Bitmaps, Raw: append(raw, footer...)}, err
		}
		if flags&^(bitmapName|bitmapNode) != bitmapStart {
			return Item{}, r.fail("bitmap", fmt.Errorf("flags 0x%02x, want the start of a bitmap", flags))
		}
		for _, named := range []byte{bitmapNode, bitmapName} {
			if flags&named == 0 {
				continue
			}
			name, err := r.name("bitmap's name")
			if err != nil {
				return Item{}, err
			}
			raw = append(append(raw, byte(len(name))), name...)
		}
		rest, err := r.bytes("bitmap's granularity", 5)
		if err != nil {
			return Item{}, err
		}
		raw = append(raw, rest...)
	}
	return Item{}, r.fail("bitmap", fmt.Errorf("more than %d", maxBitmaps))
}

// advice validates a POSTCOPY_ADVISE command with data bytes of payload. Without a payload, it concerns only bitmaps.
// With a payload, QEMU could send pages after the guest has started at the destination, which is not supported.
func (r *Reader) advice(data int) error {
	if !r.bitmaps || data > 0 {
		return r.fail("command", errors.New("number 3 is not supported (post-copy?)"))
	}
	return nil
}

// startHead returns the encoded header of a START section.
func startHead(id uint32, name string, versions []byte) []byte {
	raw := binary.BigEndian.AppendUint32([]byte{openStart}, id)
	return slices.Concat(raw, []byte{byte(len(name))}, []byte(name), versions)
}
