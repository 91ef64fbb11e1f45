package qemu

import (
	"strings"
	"testing"

	"bumpless/migrate/stream"
)

// blockTable is the output of x-query-ramblock in QEMU 10.0.2, with less padding.
const blockTable = `   Block Name    PSize              Offset               Used              Total                HVA  RO
       pc.ram    4 KiB  0x0000000000000000 0x000000000a000000 0x000000000a000000 0x00007f9025fff000  rw
 /rom@etc/acpi/tables    4 KiB  0x000000000b100000 0x0000000000020000 0x0000000000200000 0x00007f9024200000  ro
      pc.bios    4 KiB  0x000000000a000000 0x0000000000040000 0x0000000000040000 0x00007f9074200000  ro
`

func TestRAMBlockSizesMustFit(t *testing.T) {
	here := parseBlocks(blockTable)
	if len(here) != 3 {
		t.Fatalf("parseBlocks() = %v; want 3 blocks", here)
	}
	for _, c := range []struct {
		block stream.Block
		want  string // "": it fits
	}{
		{stream.Block{Name: "pc.bios", Size: 256 << 10}, ""},
		{stream.Block{Name: "pc.bios", Size: 128 << 10}, "pc.bios has 128 KiB at its source and 256 KiB here"},
		{stream.Block{Name: "/rom@etc/acpi/tables", Size: 256 << 10}, ""},
		{stream.Block{Name: "/rom@etc/acpi/tables", Size: 4 << 20}, "has 4096 KiB"},
		{stream.Block{Name: "vga.vram", Size: 16 << 20}, "memory vga.vram at its source, and none"},
	} {
		err := fits(here, []stream.Block{{Name: "pc.ram", Size: 160 << 20}, c.block})
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("fits(%+v) = %v; want %q", c.block, err, c.want)
		}
	}
	for _, other := range []string{"", "head\nname 4 KiB\n", "head\nname 4 KiB 0x0 many 0x1 0x0 rw\n"} {
		if err := fits(parseBlocks(other), []stream.Block{{Name: "pc.ram", Size: 1}}); err != nil {
			t.Errorf("fits() of a table in another format (%q) = %v; want nil, which leaves the check to QEMU", other,
				err)
		}
	}
}

func FuzzParseBlocks(f *testing.F) {
	f.Add(blockTable)
	f.Fuzz(func(t *testing.T, text string) {
		if n := len(parseBlocks(text)); n > stream.MaxBlocks {
			t.Errorf("%d blocks; at most %d are allowed", n, stream.MaxBlocks)
		}
	})
}
