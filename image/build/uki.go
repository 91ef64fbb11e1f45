package build

import (
	"encoding/binary"
	"fmt"
)

// section is a named section of a PE file.
type section struct {
	name string // 8 bytes at most
	data []byte
}

// Offsets in a PE32+ file, relative to the PE signature (Microsoft's PE format, "COFF File Header" and "Optional
// Header").
const (
	peSections      = 6
	peOptionalSize  = 20
	peOptional      = 24
	peAlignment     = peOptional + 32 // of sections in memory
	peFileAlignment = peOptional + 36
	peImageSize     = peOptional + 56
	peHeadersSize   = peOptional + 60
	peSectionHeader = 40
	// peData is IMAGE_SCN_CNT_INITIALIZED_DATA | IMAGE_SCN_MEM_READ.
	peData = 0x40000040
)

// maxPE is the maximum size of a unified kernel image in bytes.
const maxPE = 256 << 20

// appendSections appends data sections to systemd's PE32+ stub, as the unified kernel image specification
// (uapi-group.org) requires.
func appendSections(stub []byte, sections []section) ([]byte, error) {
	if len(stub) < 0x40 || string(stub[:2]) != "MZ" {
		return nil, fmt.Errorf("make a unified kernel image: the stub is no PE file")
	}
	le := binary.LittleEndian
	pe := int(le.Uint32(stub[0x3c:]))
	if pe < 0 || pe+peOptional+112 > len(stub) || string(stub[pe:pe+4]) != "PE\x00\x00" ||
		le.Uint16(stub[pe+peOptional:]) != 0x20b {
		return nil, fmt.Errorf("make a unified kernel image: the stub is no PE32+ file")
	}
	out := append([]byte(nil), stub...)
	align, fileAlign := int(le.Uint32(out[pe+peAlignment:])), int(le.Uint32(out[pe+peFileAlignment:]))
	count := int(le.Uint16(out[pe+peSections:]))
	table := pe + peOptional + int(le.Uint16(out[pe+peOptionalSize:]))
	room := int(le.Uint32(out[pe+peHeadersSize:]))
	if align < 512 || fileAlign < 512 || table+(count+len(sections))*peSectionHeader > min(room, len(out)) {
		return nil, fmt.Errorf("make a unified kernel image: the stub has no room for %d more sections", len(sections))
	}
	at := int(le.Uint32(out[pe+peImageSize:]))
	for _, s := range sections {
		if len(s.name) > 8 || len(s.data) == 0 || len(out)+len(s.data) > maxPE {
			return nil, fmt.Errorf("make a unified kernel image: section %s with %d bytes has an invalid name or size",
				s.name, len(s.data))
		}
		out = pad(out, fileAlign)
		h := out[table+count*peSectionHeader:][:peSectionHeader]
		clear(h)
		copy(h, s.name)
		le.PutUint32(h[8:], uint32(len(s.data)))
		le.PutUint32(h[12:], uint32(at))
		le.PutUint32(h[16:], uint32(roundUp(len(s.data), fileAlign)))
		le.PutUint32(h[20:], uint32(len(out)))
		le.PutUint32(h[36:], peData)
		out = pad(append(out, s.data...), fileAlign)
		at = roundUp(at+len(s.data), align)
		count++
	}
	le.PutUint16(out[pe+peSections:], uint16(count))
	le.PutUint32(out[pe+peImageSize:], uint32(at))
	return out, nil
}

func roundUp(n, to int) int { return (n + to - 1) / to * to }

func pad(b []byte, to int) []byte { return append(b, make([]byte, roundUp(len(b), to)-len(b))...) }
