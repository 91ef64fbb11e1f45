package libxc

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// Reader parses a source's migration stream. Call Head first, then Batch and Contents for each record, and Tail last.
type Reader struct {
	in     io.Reader
	offset int64

	next   record // the record whose header has been read, but not its body
	batch  []Page
	left   int // page contents of the current batch that are not read yet
	buffer [MaxBatch * 8]byte
}

// record is a record's header.
type record struct {
	kind   kind
	length uint32
}

// padded returns the length of the record's body including its padding.
func (r record) padded() int64 { return (int64(r.length) + 7) &^ 7 }

// NewReader returns a Reader that reads from in without buffering.
func NewReader(in io.Reader) *Reader { return &Reader{in: in} }

// Head is the part of the stream before the first page.
type Head struct {
	Raw    []byte // the unparsed bytes
	Config []byte // the guest's configuration, libxl's JSON
}

func (r *Reader) fail(field string, err error) error {
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return &Error{Offset: r.offset, Field: field, Err: err}
}

func (r *Reader) full(field string, b []byte) error {
	n, err := io.ReadFull(r.in, b)
	r.offset += int64(n)
	if err != nil {
		return r.fail(field, err)
	}
	return nil
}

// read appends n bytes from the stream to b. The caller must have checked n against a limit.
func (r *Reader) read(field string, b []byte, n int) ([]byte, error) {
	at := len(b)
	b = append(b, make([]byte, n)...)
	return b, r.full(field, b[at:])
}

// Head reads the stream up to the first page.
func (r *Reader) Head() (Head, error) {
	raw, err := r.xlHeader()
	if err != nil {
		return Head{}, err
	}
	config := raw[xlHeader+4:]
	if raw, err = r.headers(raw); err != nil {
		return Head{}, err
	}
	for {
		if err := r.record(); err != nil {
			return Head{}, err
		}
		switch r.next.kind {
		case pageData:
			return Head{Raw: raw, Config: config}, nil
		case cpuid, msr, staticEnd:
		default:
			return Head{}, r.refuse("before the first page")
		}
		if raw, err = r.opaque(raw, maxHead); err != nil {
			return Head{}, err
		}
	}
}

// xlHeader reads xl's header and the guest's configuration, which is a u32 length followed by JSON.
func (r *Reader) xlHeader() ([]byte, error) {
	b, err := r.read("xl's header", nil, xlHeader)
	if err != nil {
		return nil, err
	}
	order, flags, n := binary.LittleEndian.Uint32(b[32:]), binary.LittleEndian.Uint32(b[36:]),
		binary.LittleEndian.Uint32(b[44:])
	switch {
	case string(b[:32]) != xlMagic:
		return nil, &Error{Field: "magic", Err: fmt.Errorf("%q, want xl's magic string", b[:32])}
	case order != byteOrder:
		return nil, &Error{Offset: 32, Field: "byte order", Err: fmt.Errorf("0x%08x, want little-endian", order)}
	case flags != xlFlags:
		return nil, &Error{Offset: 36, Field: "mandatory flags", Err: fmt.Errorf("0x%x, want 0x%x", flags, xlFlags)}
	case n < 4 || n > maxConfig:
		return nil, &Error{
			Offset: 44,
			Field:  "length of the configuration",
			Err:    fmt.Errorf("%d, want 4 to %d", n, maxConfig),
		}
	}
	if b, err = r.read("configuration", b, int(n)); err != nil {
		return nil, err
	}
	if declared := binary.LittleEndian.Uint32(b[xlHeader:]); declared != n-4 {
		return nil, &Error{
			Offset: xlHeader,
			Field:  "length of the configuration",
			Err:    fmt.Errorf("%d, want %d", declared, n-4),
		}
	}
	return b, nil
}

// headers reads libxl's header, the LIBXC_CONTEXT record and libxc's headers, and appends them to raw.
func (r *Reader) headers(raw []byte) ([]byte, error) {
	at := len(raw)
	raw, err := r.read("libxl's header", raw, libxlHeader+recordHeader)
	if err != nil {
		return nil, err
	}
	h := raw[at:]
	v, options := binary.BigEndian.Uint32(h[8:]), binary.BigEndian.Uint32(h[12:])
	if string(h[:8]) != libxlMagic || v != libxlVersion || options != 0 {
		return nil, r.fail("libxl's header",
			fmt.Errorf("%q version %d, options 0x%x: want %q version %d, little-endian",
				h[:8], v, options, libxlMagic, libxlVersion))
	}
	k, n := binary.LittleEndian.Uint32(h[16:]), binary.LittleEndian.Uint32(h[20:])
	if kind(k) != libxcContext || n != 0 {
		return nil, r.fail("libxl's first record",
			fmt.Errorf("type %d with %d bytes, want LIBXC_CONTEXT with none", k, n))
	}
	at = len(raw)
	if raw, err = r.read("libxc's headers", raw, libxcHeaders); err != nil {
		return nil, err
	}
	return raw, r.checkLibxc(raw[at:])
}

func (r *Reader) checkLibxc(h []byte) error {
	if string(h[:12]) != libxcMagic {
		return r.fail("libxc's header", fmt.Errorf("it begins with %x, want %x", h[:12], libxcMagic))
	}
	if v, options := binary.BigEndian.Uint32(h[12:]), binary.BigEndian.Uint16(h[16:]); v < 2 || v > 3 || options != 0 {
		return r.fail("libxc's header",
			fmt.Errorf("version %d with options 0x%x, want 2 or 3, little-endian", v, options))
	}
	guest, shift := binary.LittleEndian.Uint32(h[24:]), binary.LittleEndian.Uint16(h[28:])
	if guest != hvmGuest || shift != pageShift {
		return r.fail("domain header", fmt.Errorf("the guest has type %d and pages of 2^%d bytes; "+
			"only PVH and HVM guests with pages of 2^%d bytes can be moved", guest, shift, pageShift))
	}
	return nil
}

// record reads the header of the next record.
func (r *Reader) record() error {
	b := r.buffer[:recordHeader]
	if err := r.full("record header", b); err != nil {
		return err
	}
	r.next = record{kind(binary.LittleEndian.Uint32(b)), binary.LittleEndian.Uint32(b[4:])}
	return nil
}

func (r *Reader) refuse(where string) error {
	return r.fail("record", fmt.Errorf("%s %s is not supported", r.next.kind, where))
}

// opaque appends the current record to raw without parsing it. It fails if raw would exceed maxBytes.
func (r *Reader) opaque(raw []byte, maxBytes int) ([]byte, error) {
	n := r.next.padded()
	if int64(len(raw))+recordHeader+n > int64(maxBytes) {
		return nil, r.fail(r.next.kind.String(),
			fmt.Errorf("%d more bytes would exceed the total limit of %d", r.next.length, maxBytes))
	}
	raw = binary.LittleEndian.AppendUint32(raw, uint32(r.next.kind))
	raw = binary.LittleEndian.AppendUint32(raw, r.next.length)
	const step = 1 << 20 // allocate as data arrive, so that a forged length costs little
	for ; n > 0; n -= min(n, step) {
		var err error
		if raw, err = r.read(r.next.kind.String(), raw, int(min(n, step))); err != nil {
			return nil, err
		}
	}
	return raw, nil
}

// Batch returns the page list of the next record, which is valid until the next call. The caller must then read the
// pages' contents with Contents. Batch returns nil after the guest's last page, and Tail must be called next.
func (r *Reader) Batch() ([]Page, error) {
	if r.left > 0 {
		return nil, r.fail("page", fmt.Errorf("the contents of %d pages of the previous record have not been read", r.left))
	}
	if r.next.kind != pageData { // Head has already read the header of the first PAGE_DATA
		if err := r.record(); err != nil {
			return nil, err
		}
	}
	if r.next.kind != pageData {
		return nil, nil
	}
	if r.next.length < batchHeader {
		return nil, r.fail("PAGE_DATA", fmt.Errorf("%d bytes, want %d or more", r.next.length, batchHeader))
	}
	if err := r.full("PAGE_DATA", r.buffer[:batchHeader]); err != nil {
		return nil, err
	}
	count := binary.LittleEndian.Uint32(r.buffer[:])
	if count < 1 || count > MaxBatch {
		return nil, r.fail("PAGE_DATA", fmt.Errorf("%d pages, want 1 to %d", count, MaxBatch))
	}
	frames := r.buffer[:8*count]
	if err := r.full("PAGE_DATA", frames); err != nil {
		return nil, err
	}
	if err := r.list(frames); err != nil {
		return nil, err
	}
	if want := batchHeader + len(frames) + r.left*PageSize; int(r.next.length) != want {
		return nil, r.fail("PAGE_DATA",
			fmt.Errorf("%d bytes, want %d for %d pages, %d of them with a content", r.next.length, want, count, r.left))
	}
	r.next = record{}
	return r.batch, nil
}

// list decodes the frame numbers and types of a batch.
func (r *Reader) list(frames []byte) error {
	r.batch, r.left = r.batch[:0], 0
	for i := 0; i < len(frames); i += 8 {
		word := binary.LittleEndian.Uint64(frames[i:])
		p := Page{Frame: word & frameMask, Type: Type(word >> typeShift)}
		switch p.Type {
		case Normal:
			r.left++
		case Broken, Allocate, Absent:
		default:
			return r.fail("PAGE_DATA",
				fmt.Errorf("frame 0x%x has type 0x%x, a page table of a PV guest: only PVH and HVM guests can be moved",
					p.Frame, uint8(p.Type)))
		}
		r.batch = append(r.batch, p)
	}
	return nil
}

// Contents fills b with the next page contents of the batch. len(b) must be a multiple of PageSize.
func (r *Reader) Contents(b []byte) error {
	n := len(b) / PageSize
	if n > r.left || len(b)%PageSize != 0 {
		return r.fail("page", fmt.Errorf("cannot read %d bytes from the %d remaining pages", len(b), r.left))
	}
	r.left -= n
	return r.full("page", b)
}

// Tail reads what follows the guest's memory, up to the end of libxl's stream.
func (r *Reader) Tail() (raw []byte, err error) {
	for r.next.kind != end {
		switch r.next.kind {
		case tscInfo, context, params:
		default:
			return nil, r.refuse("after the guest's memory")
		}
		if raw, err = r.opaque(raw, maxTail); err == nil {
			err = r.record()
		}
		if err != nil {
			return nil, err
		}
	}
	for ended := false; !ended; { // libxc's END, then libxl's records
		if raw, err = r.opaque(raw, maxTail); err == nil {
			err = r.record()
		}
		if err != nil {
			return nil, err
		}
		switch r.next.kind {
		case end:
			ended = true
		case emulatorStore, emulatorState:
		default:
			return nil, r.fail("record", fmt.Errorf("libxl's type %d is not supported", uint32(r.next.kind)))
		}
	}
	return r.opaque(raw, maxTail)
}
