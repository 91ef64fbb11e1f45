// Package libxctest builds Xen migration streams for tests.
package libxctest

import (
	"encoding/binary"
	"fmt"
)

func u32(b []byte, n ...uint32) []byte {
	for _, n := range n {
		b = binary.LittleEndian.AppendUint32(b, n)
	}
	return b
}

// Record returns a padded record of the given type.
func Record(kind uint32, body []byte) []byte {
	b := append(u32(nil, kind, uint32(len(body))), body...)
	return append(b, make([]byte, -len(body)&7)...)
}

// Config returns the libxl JSON configuration of a guest with the given name and memory size.
func Config(name string, memoryKiB int) string {
	return fmt.Sprintf(`{"c_info": {"type": "pvh", "name": %q}, "b_info": {"max_memkb": %d, "target_memkb": %d}}`,
		name, memoryKiB, memoryKiB)
}

// Head returns the part of a stream before the first page.
func Head(config string) []byte {
	return append(Headers(config, 3, 2),
		append(append(Record(0x11, make([]byte, 24)), Record(0x12, make([]byte, 12))...), Record(0x10, nil)...)...)
}

// Headers returns the headers of a stream with the given libxc version and guest type.
func Headers(config string, version, guest uint32) []byte {
	b := u32([]byte("Xen saved domain, xl format\n \x00 \r"), 0x01020304, 3, 0, uint32(4+len(config)),
		uint32(len(config)))
	b = append(append(b, config...), "LibxlFmt\x00\x00\x00\x02\x00\x00\x00\x00"...)
	b = append(append(b, Record(1, nil)...), "\xff\xff\xff\xff\xff\xff\xff\xffXENF"...)
	b = binary.BigEndian.AppendUint32(b, version)
	return u32(append(b, make([]byte, 8)...), guest, 12, 4, 17)
}

// Pages returns a PAGE_DATA record. The highest four bits of each frame hold its type.
func Pages(frames []uint64, contents ...[]byte) []byte {
	b := u32(nil, uint32(len(frames)), 0)
	for _, f := range frames {
		b = binary.LittleEndian.AppendUint64(b, f)
	}
	for _, c := range contents {
		b = append(b, c...)
	}
	return Record(1, b)
}

// Tail returns the part of a stream after the last page.
func Tail() []byte {
	b := append(Record(8, make([]byte, 24)), Record(9, []byte("the virtual CPUs' state"))...)
	b = append(append(b, Record(10, make([]byte, 16))...), Record(0, nil)...)
	return append(b, Record(0, nil)...)
}
