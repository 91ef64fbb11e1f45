package stream

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// Reader parses a QEMU migration stream into items.
type Reader struct {
	in     *bufio.Reader
	offset int64

	blocks  []Block
	byName  map[string]int
	section uint32 // id of the RAM section
	block   int    // RAM block of the last page; a page with the CONTINUE flag is in the same block
	inPages bool
	last    bool
	started bool
	page    [PageSize]byte
	deltas  bool
	bitmaps bool
	taken   []byte // bytes consumed for the current item, except page content
	before  place  // parser state at the start of the current item
}

// place is the parser's position in the structure of a stream.
type place struct {
	inPages, last bool
	block         int
}

// NewReader returns a Reader for in with a read buffer of size bytes.
func NewReader(in io.Reader, size int) *Reader {
	return &Reader{in: bufio.NewReaderSize(in, size), block: -1}
}

// TakeDeltas makes Next return XBZRLE-encoded pages instead of an error.
func (r *Reader) TakeDeltas() { r.deltas = true }

// Rest returns the unparsed remainder of the stream, starting with the item at which Next failed. Next must not be
// called afterwards.
func (r *Reader) Rest() io.Reader {
	return io.MultiReader(bytes.NewReader(r.taken), r.in)
}

// Place returns the parser's state at the start of the next item or of Rest. inPages is true within a section of
// pages, and last is true for the last such section. block is the block of the previous page, which the next page may
// refer to, or -1 if there is none.
func (r *Reader) Place() (inPages, last bool, block int) {
	return r.before.inPages, r.before.last, r.before.block
}

func (r *Reader) fail(field string, err error) error {
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return &Error{Offset: r.offset, Field: field, Err: err}
}

func (r *Reader) bytes(field string, n int) ([]byte, error) {
	b := make([]byte, n)
	return b, r.full(field, b)
}

func (r *Reader) full(field string, b []byte) error {
	n, err := io.ReadFull(r.in, b)
	r.offset += int64(n)
	r.taken = append(r.taken, b[:n]...)
	if err != nil {
		return r.fail(field, err)
	}
	return nil
}

func (r *Reader) u8(field string) (byte, error) {
	b, err := r.in.ReadByte()
	if err != nil {
		return 0, r.fail(field, err)
	}
	r.offset++
	r.taken = append(r.taken, b)
	return b, nil
}

func (r *Reader) u32(field string) (uint32, error) {
	var b [4]byte
	err := r.full(field, b[:])
	return binary.BigEndian.Uint32(b[:]), err
}

func (r *Reader) u64(field string) (uint64, error) {
	b, err := r.in.Peek(8)
	if err != nil {
		return 0, r.fail(field, err)
	}
	n := binary.BigEndian.Uint64(b)
	r.taken = append(r.taken, b...)
	_, err = r.in.Discard(8)
	r.offset += 8
	return n, err
}

// Offset returns the stream offset, in bytes, at which Next continues parsing.
func (r *Reader) Offset() int64 { return r.offset }

// Taken returns the number of bytes read from the input, including buffered bytes that are not parsed yet.
func (r *Reader) Taken() int64 { return r.offset + int64(r.in.Buffered()) }

// Next returns the next item. After a SectionEnd with Last set, the caller must call Tail instead.
func (r *Reader) Next() (Item, error) {
	r.before = place{r.inPages, r.last, r.block}
	item, err := r.next()
	if err == nil {
		r.before, r.taken = place{r.inPages, r.last, r.block}, r.taken[:0]
	}
	return item, err
}

func (r *Reader) next() (Item, error) {
	switch {
	case !r.started:
		r.started = true
		return r.config()
	case r.inPages:
		return r.nextPage()
	case r.last:
		return Item{}, r.fail("section", errors.New("RAM has ended: the rest is device state"))
	}
	open, err := r.u8("section")
	if err != nil {
		return Item{}, err
	}
	switch open {
	case openCommand:
		return r.command()
	case openStart:
		return r.start()
	case openPart, openLast:
		return r.ramSection(open == openLast)
	case openFull:
		return Item{}, r.fail("section",
			errors.New("device state before the end of RAM (virtio-mem?): such a guest cannot be moved"))
	}
	return Item{}, r.fail("section", fmt.Errorf("unknown opening byte 0x%02x", open))
}

func (r *Reader) config() (Item, error) {
	head, err := r.bytes("header", 13)
	if err != nil {
		return Item{}, err
	}
	if m := binary.BigEndian.Uint32(head); m != magic {
		return Item{}, &Error{Field: "magic", Err: fmt.Errorf("0x%08x, want 0x%08x", m, uint32(magic))}
	}
	if v := binary.BigEndian.Uint32(head[4:]); v != streamVersion {
		return Item{}, &Error{Offset: 4, Field: "version", Err: fmt.Errorf("%d, want %d", v, streamVersion)}
	}
	n := binary.BigEndian.Uint32(head[9:])
	if head[8] != openConfig || n > maxMachine {
		err := fmt.Errorf("opening byte 0x%02x and length %d, want 0x07 and at most %d", head[8], n, maxMachine)
		return Item{}, &Error{Offset: 8, Field: "configuration", Err: err}
	}
	name, err := r.bytes("machine name", int(n))
	if err != nil {
		return Item{}, err
	}
	if next, err := r.in.Peek(1); err == nil && next[0] == subsectionTag {
		return Item{}, r.fail("configuration",
			errors.New("subsections are not supported: start the guest with QEMU's default global settings"))
	}
	return Item{Kind: Config, Raw: append(head, name...), Machine: string(name)}, nil
}

func (r *Reader) command() (Item, error) {
	head, err := r.bytes("command", 4)
	if err != nil {
		return Item{}, err
	}
	number, n := binary.BigEndian.Uint16(head), int(binary.BigEndian.Uint16(head[2:]))
	switch number {
	case CommandOpenReturnPath, CommandPing, CommandSwitchoverStart:
	case commandPostcopyAdvise:
		if err := r.advice(n); err != nil {
			return Item{}, err
		}
	default:
		return Item{}, r.fail("command", fmt.Errorf("number %d is not supported (post-copy?)", number))
	}
	if n > maxCommand {
		return Item{}, r.fail("command",
			fmt.Errorf("number %d with %d bytes of data, at most %d are allowed", number, n, maxCommand))
	}
	data, err := r.bytes("command data", n)
	if err != nil {
		return Item{}, err
	}
	raw := append([]byte{openCommand}, head...)
	return Item{Kind: Command, Number: number, Raw: append(raw, data...)}, nil
}

func (r *Reader) start() (Item, error) {
	if r.blocks != nil && !r.bitmaps {
		return Item{}, r.fail("section", errSecondStart)
	}
	id, err := r.u32("section id")
	if err != nil {
		return Item{}, err
	}
	name, err := r.name("section name")
	if err != nil {
		return Item{}, err
	}
	versions, err := r.bytes("section versions", 8)
	if err != nil {
		return Item{}, err
	}
	raw := startHead(id, name, versions)
	if name == bitmapSection && r.bitmaps {
		return r.announced(raw, id)
	}
	if r.blocks != nil {
		return Item{}, r.fail("section", errSecondStart)
	}
	if v := binary.BigEndian.Uint32(versions[4:]); name != "ram" || v != ramVersion {
		return Item{}, r.fail("section", fmt.Errorf("%q version %d, want \"ram\" version %d", name, v, ramVersion))
	}
	if raw, err = r.readBlocks(raw); err != nil {
		return Item{}, err
	}
	r.section = id
	footer, err := r.footerOf(id)
	return Item{Kind: RAMStart, Raw: append(raw, footer...), Blocks: r.blocks}, err
}

var errSecondStart = errors.New("a second START section: " +
	"only RAM may be sent while the guest runs (block migration is not supported)")

func (r *Reader) readBlocks(raw []byte) ([]byte, error) {
	total, err := r.u64("RAM size")
	if err != nil {
		return nil, err
	}
	if size := total &^ flagMask; total&flagMask != flagMemSize || size == 0 || size > MaxRAMBytes {
		return nil, r.fail("RAM size",
			fmt.Errorf("0x%x, want flag 0x%x and 1 to %d bytes", total, flagMemSize, uint64(MaxRAMBytes)))
	}
	raw = binary.BigEndian.AppendUint64(raw, total)
	r.byName = map[string]int{}
	for left := total &^ flagMask; left > 0; {
		name, err := r.name("block name")
		if err != nil {
			return nil, err
		}
		size, err := r.u64("block size")
		if err != nil {
			return nil, err
		}
		if size == 0 || size%PageSize != 0 || size > left || len(r.blocks) == MaxBlocks {
			return nil, r.fail("block size", fmt.Errorf(
				"block %q of %d bytes does not fit (%d bytes and %d blocks are left)",
				name, size, left, MaxBlocks-len(r.blocks)))
		}
		if _, twice := r.byName[name]; twice {
			return nil, r.fail("block name", fmt.Errorf("%q comes twice", name))
		}
		left -= size
		r.byName[name] = len(r.blocks)
		r.blocks = append(r.blocks, Block{Name: name, Size: size})
		raw = append(append(raw, byte(len(name))), name...)
		raw = binary.BigEndian.AppendUint64(raw, size)
	}
	eos, err := r.u64("end of RAM START")
	if err == nil && eos != flagEOS {
		err = r.fail("end of RAM START", fmt.Errorf("0x%x, want 0x%x (ignore-shared or mapped-ram?)", eos, flagEOS))
	}
	return binary.BigEndian.AppendUint64(raw, eos), err
}

func (r *Reader) name(field string) (string, error) {
	n, err := r.u8(field)
	if err != nil {
		return "", err
	}
	b, err := r.bytes(field, int(n))
	return string(b), err
}

func (r *Reader) footerOf(section uint32) ([]byte, error) {
	b, err := r.bytes("section footer", 5)
	if err != nil {
		return nil, err
	}
	if id := binary.BigEndian.Uint32(b[1:]); b[0] != openFooter || id != section {
		return nil, r.fail("section footer",
			fmt.Errorf("0x%02x of section %d, want 0x%02x of section %d", b[0], id, openFooter, section))
	}
	return b, nil
}

func (r *Reader) ramSection(last bool) (Item, error) {
	id, err := r.u32("section id")
	if err != nil {
		return Item{}, err
	}
	if r.blocks == nil || id != r.section {
		return Item{}, r.fail("section id", fmt.Errorf("%d, want %d (the RAM section)", id, r.section))
	}
	r.inPages, r.last = true, last
	return r.nextPage()
}

func (r *Reader) nextPage() (Item, error) {
	head, err := r.u64("page header")
	if err != nil {
		return Item{}, err
	}
	flags, offset := head&flagMask, head&^uint64(flagMask)
	if flags == flagEOS {
		r.inPages = false
		_, err := r.footerOf(r.section)
		return Item{Kind: SectionEnd, Last: r.last}, err
	}
	if flags&flagContinue == 0 {
		name, err := r.name("block name")
		if err != nil {
			return Item{}, err
		}
		index, known := r.byName[name]
		if !known {
			return Item{}, r.fail("block name", fmt.Errorf("%q was not announced", name))
		}
		r.block = index
	}
	if r.block < 0 {
		return Item{}, r.fail("page header", errors.New("CONTINUE before the first block"))
	}
	if offset >= r.blocks[r.block].Size {
		return Item{}, r.fail("page header", fmt.Errorf("offset 0x%x is outside block %q of 0x%x bytes",
			offset, r.blocks[r.block].Name, r.blocks[r.block].Size))
	}
	page := Item{Kind: Page, Block: r.block, Offset: offset}
	switch flags &^ flagContinue {
	case flagZero:
		fill, err := r.u8("zero page")
		if err == nil && fill != 0 {
			err = r.fail("zero page", fmt.Errorf("filled with 0x%02x", fill))
		}
		page.Zero = true
		return page, err
	case flagPage:
		page.Data, err = r.content()
		return page, err
	case flagXBZRLE:
		if r.deltas {
			page.Delta, err = r.delta()
			return page, err
		}
	}
	return Item{}, r.fail("page header",
		fmt.Errorf("flags 0x%x are not supported (xbzrle, multifd or compression must be off at the source)", flags))
}

// delta reads an XBZRLE-encoded page (migration/ram.c, load_xbzrle): the encoding byte 1, a length, and the changes.
func (r *Reader) delta() ([]byte, error) {
	head, err := r.bytes("delta", 3)
	if err != nil {
		return nil, err
	}
	n := int(binary.BigEndian.Uint16(head[1:]))
	if head[0] != deltaEncoding || n > PageSize {
		return nil, r.fail("delta",
			fmt.Errorf("encoding %d and %d bytes, want %d and at most %d", head[0], n, deltaEncoding, PageSize))
	}
	return r.bytes("delta", n)
}

// content returns a page's content as a slice of the read buffer. Avoiding the copy is measurable at 1 GB/s.
func (r *Reader) content() ([]byte, error) {
	if r.in.Size() < PageSize {
		return r.page[:], r.full("page", r.page[:])
	}
	b, err := r.in.Peek(PageSize)
	if err != nil {
		r.offset += int64(len(b))
		return nil, r.fail("page", err)
	}
	_, err = r.in.Discard(PageSize)
	r.offset += PageSize
	return b, err
}
