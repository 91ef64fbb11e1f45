// Package stream reads and writes QEMU's migration stream (version 3, as QEMU
// 10 emits it; all numbers big-endian).
//
//	header  "QEVM" version | 07 machine name | commands …
//	01 RAM START: blocks | 02 RAM PART: pages … | … | 03 RAM END: pages
//	device state, opaque here, up to 00 06 length {JSON}
//
// A Reader parses the stream into Items and holds at most one page at a time. A Writer produces a stream that QEMU
// accepts, with the pages in any order. All sizes are limited. Unknown features cause an error that names them, because
// a guess could corrupt the guest's memory.
//
// The format is taken from QEMU's docs/devel/migration/main.rst, migration/{savevm,ram}.c, and streams of QEMU 10.0.2.
package stream

import "fmt"

// PageSize is the size of a guest page in bytes.
const PageSize = 4096

// Limits on the sizes that a stream may declare.
const (
	MaxBlocks     = 64
	MaxRAMBytes   = 1 << 44
	MaxTailBytes  = 64 << 20 // device state; one guest was measured at 171 KB
	maxCommand    = 64       // payload bytes; the largest known payload is PING's 4 bytes
	maxMachine    = 256
	streamVersion = 3
	ramVersion    = 4
)

// Bytes that open a part of the stream (migration/savevm.h, QEMU_VM_*).
const (
	magic         = 0x5145564d
	openEnd       = 0x00
	openStart     = 0x01
	openPart      = 0x02
	openLast      = 0x03
	openFull      = 0x04
	openSub       = 0x05
	openVMDesc    = 0x06
	openConfig    = 0x07
	openCommand   = 0x08
	openFooter    = 0x7e
	subsectionTag = openSub
)

// Flags in the low bits of a page's offset (migration/ram.c, RAM_SAVE_FLAG_*).
const (
	flagZero     = 0x02
	flagMemSize  = 0x04
	flagPage     = 0x08
	flagEOS      = 0x10
	flagContinue = 0x20
	flagXBZRLE   = 0x40
	flagMask     = PageSize - 1
)

// deltaEncoding is the only delta encoding that QEMU defines (migration/ram.c, ENCODING_FLAG_XBZRLE).
const deltaEncoding = 1

// Commands (migration/savevm.c, enum qemu_vm_cmd).
const (
	CommandOpenReturnPath  = 1
	CommandPing            = 2
	commandPostcopyAdvise  = 3
	CommandSwitchoverStart = 11
)

// Error describes an invalid field in a stream and its position.
type Error struct {
	Offset int64 // bytes from the start of the stream
	Field  string
	Err    error
}

func (e *Error) Error() string {
	return fmt.Sprintf("QEMU stream, %s at offset %d: %v", e.Field, e.Offset, e.Err)
}

func (e *Error) Unwrap() error { return e.Err }

// Kind is the type of an Item.
type Kind int

// The item kinds. The comments name the Item fields that each kind sets.
const (
	Config     Kind = iota + 1 // header and machine; Raw holds the bytes
	Command                    // Number and Raw
	RAMStart                   // Blocks and Raw
	Page                       // Block, Offset; Zero, Data, or Delta after TakeDeltas
	SectionEnd                 // the end of a section of pages; Last for RAM END
	Bitmaps                    // Raw, after TakeBitmaps
)

// Item is one parsed element of the stream. Data is valid until the next call of the Reader.
type Item struct {
	Kind    Kind
	Raw     []byte
	Number  uint16 // command number, for a Command
	Machine string
	Blocks  []Block
	Block   int    // index into Blocks
	Offset  uint64 // byte offset of the page in its block
	Zero    bool
	Data    []byte // PageSize bytes, nil when Zero
	Delta   []byte // changes to the page's previous content, in the format of link.ApplyDelta
	Last    bool   // marks the last SectionEnd, or a PassEnd after which the hypervisor stops the guest
	Closing bool   // marks a PassEnd of one of the last passes before the hypervisor stops the guest by itself
	More    bool   // marks a PassEnd at which the guest cannot be stopped; another pass follows
}

// Block is one block of guest RAM.
type Block struct {
	Name string `json:"name"`
	Size uint64 `json:"size"`
}

// Pages returns the number of pages in the block.
func (b Block) Pages() uint64 { return b.Size / PageSize }
