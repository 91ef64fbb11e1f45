package xen

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"bumpless/migrate/libxc"
	"bumpless/migrate/stream"
)

// area is a contiguous range of a guest's page frames. It becomes one RAM block of the move.
type area struct {
	Name  string `json:"name"`
	First uint64 `json:"first"` // number of the first page frame
	Pages uint64 `json:"pages"`
}

// layout lists the address ranges of a guest's memory. A move keeps a table entry for every page in these ranges, so
// the unused hole below 4 GiB is left out.
type layout []area

// Page frame numbers and counts of a PVH or HVM guest. Its RAM starts at 0, stops at a gap below 4 GiB, and continues
// at 4 GiB. The gap holds firmware, ACPI tables, and the pages that the guest shares with Xen's tools.
const (
	gapFrames  = 0x4000 // 64 MiB at the end of the gap
	highFrame  = 1 << 20
	lowFrames  = 0x80000 // 2 GiB: a larger guest has at least this much RAM below the address gap under 4 GiB
	mostFrames = 0xf0000 // 3.75 GiB: the most RAM that fits below the address gap under 4 GiB
	moreFrames = 1024    // video memory and firmware
)

// layoutOf computes a guest's memory layout from its libxl JSON configuration.
func layoutOf(config []byte) (layout, error) {
	var c struct {
		Build struct {
			MaxKiB uint64 `json:"max_memkb"`
		} `json:"b_info"`
	}
	config = bytes.TrimRight(config, "\x00")
	if err := json.Unmarshal(config, &c); err != nil {
		return nil, fmt.Errorf("read the guest's configuration: %w", err)
	}
	if c.Build.MaxKiB == 0 || c.Build.MaxKiB > stream.MaxRAMBytes>>10 {
		return nil, fmt.Errorf("read the guest's configuration: %d KiB of memory (b_info.max_memkb), want 1 to %d",
			c.Build.MaxKiB, stream.MaxRAMBytes>>10)
	}
	frames := c.Build.MaxKiB<<10/libxc.PageSize + moreFrames
	l := layout{{"low", 0, min(frames, highFrame-gapFrames)}, {"gap", highFrame - gapFrames, gapFrames}}
	if frames > lowFrames {
		l = append(l, area{"high", highFrame, frames - lowFrames})
	}
	return l, nil
}

// blocks returns the areas as RAM blocks.
func (l layout) blocks() (b []stream.Block) {
	for _, a := range l {
		b = append(b, stream.Block{Name: a.Name, Size: a.Pages * libxc.PageSize})
	}
	return b
}

// nearEnd returns the number of a page frame that Xen reaches shortly before the end of its first pass over the guest's
// memory. That pass extends at least to the firmware area just below 4 GiB.
func (l layout) nearEnd() uint64 {
	near := uint64(highFrame - gapFrames)
	if last := l[len(l)-1]; last.First == highFrame && lowFrames+last.Pages > mostFrames {
		near += lowFrames + last.Pages - mostFrames
	}
	return near
}

// find returns the RAM block that contains a frame, and the frame's byte offset in it.
func (l layout) find(frame uint64) (block int, offset uint64, err error) {
	for i, a := range l {
		if frame >= a.First && frame-a.First < a.Pages {
			return i, (frame - a.First) * libxc.PageSize, nil
		}
	}
	return 0, 0, fmt.Errorf("the guest has memory at frame 0x%x, which is outside its configured memory", frame)
}

// encode returns the layout as the body of the RAM-START item.
func (l layout) encode() ([]byte, error) { return json.Marshal(l) }

// decode parses and validates a layout that encode produced.
func decode(item []byte) (l layout, err error) {
	if err := json.Unmarshal(item, &l); err != nil {
		return nil, fmt.Errorf("read the guest's layout: %w", err)
	}
	if len(l) == 0 || len(l) > stream.MaxBlocks {
		return nil, fmt.Errorf("read the guest's layout: %d areas, want 1 to %d", len(l), stream.MaxBlocks)
	}
	const most = stream.MaxRAMBytes / libxc.PageSize
	for _, a := range l {
		if a.Pages == 0 || a.Pages > most || a.First > most {
			return nil, errors.New("read the guest's layout: area " + a.Name + " is empty, or too large")
		}
	}
	return l, nil
}
