package libxc

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"bumpless/migrate/libxc/libxctest"
)

func content(b byte) []byte { return bytes.Repeat([]byte{b}, PageSize) }

// absent is the type bits of an Absent frame in a PAGE_DATA record.
const absent = uint64(Absent) << typeShift

func wholeStream() []byte {
	return slices.Concat(libxctest.Head(libxctest.Config("g1", 4096)),
		libxctest.Pages([]uint64{0, 1, absent | 2}, content(1), content(2)), libxctest.Pages([]uint64{1}, content(3)),
		libxctest.Tail())
}

// readAll reads an entire stream. It returns the part before the pages, the first byte of each page's last content, and
// the part after the pages.
func readAll(r *Reader) (head Head, memory map[uint64]byte, tail []byte, err error) {
	if head, err = r.Head(); err != nil {
		return head, nil, nil, err
	}
	memory = map[uint64]byte{}
	for {
		batch, err := r.Batch()
		if err != nil {
			return head, memory, nil, err
		}
		if batch == nil {
			tail, err = r.Tail()
			return head, memory, tail, err
		}
		for _, p := range batch {
			if !p.Type.HasContent() {
				continue
			}
			page := make([]byte, PageSize)
			if err := r.Contents(page); err != nil {
				return head, memory, nil, err
			}
			memory[p.Frame] = page[0]
		}
	}
}

func TestReaderDoesNotReadAhead(t *testing.T) {
	in := bytes.NewReader(append(wholeStream(), "behind"...))
	head, memory, tail, err := readAll(NewReader(in))
	if err != nil {
		t.Fatal(err)
	}
	if want := libxctest.Config("g1", 4096); string(head.Config) != want {
		t.Errorf("Config = %s; want %s", head.Config, want)
	}
	if !bytes.Equal(head.Raw, libxctest.Head(libxctest.Config("g1", 4096))) || !bytes.Equal(tail, libxctest.Tail()) {
		t.Error("head or tail are not as they were written")
	}
	if len(memory) != 2 || memory[0] != 1 || memory[1] != 3 {
		t.Errorf("memory = %v; want the last content of frames 0 and 1", memory)
	}
	if rest, _ := io.ReadAll(in); string(rest) != "behind" {
		t.Errorf("unread data after the stream = %q; want \"behind\"", rest)
	}
}

func TestWriterRoundTrip(t *testing.T) {
	var b bytes.Buffer
	w := NewWriter(&b, 2)
	if err := errors.Join(w.Raw(libxctest.Head("{}")), w.Page(7, content(1)), w.Page(0xfeffe, nil),
		w.Page(7, content(2)), w.Raw(libxctest.Tail())); err != nil {
		t.Fatal(err)
	}
	_, memory, _, err := readAll(NewReader(&b))
	if err != nil || len(memory) != 2 || memory[7] != 2 || memory[0xfeffe] != 0 {
		t.Errorf("memory = %v, %v; want 7: 2, 0xfeffe: 0", memory, err)
	}
	for name, err := range map[string]error{
		"a frame of 53 bits": w.Page(1<<52, nil),
		"half a page":        w.Page(1, make([]byte, 2048)),
	} {
		if err == nil {
			t.Errorf("Page() of %s = nil; want an error", name)
		}
	}
}

func TestReaderErrors(t *testing.T) {
	head := libxctest.Head("{}")
	page := libxctest.Pages([]uint64{1}, content(1))
	long := libxctest.Record(9, nil)
	long[7] = 0x70 // declares 1.8 GB, but has no body
	for want, in := range map[string][]byte{
		"want xl's magic string": []byte(strings.Repeat("QEVM", 12)),
		"want 4 to 32768": append([]byte(xlMagic),
			"\x04\x03\x02\x01\x03\x00\x00\x00\x00\x00\x00\x00\xff\xff\xff\xff"...),
		"only PVH and HVM guests":           libxctest.Headers("{}", 3, 1),
		"version 4":                         libxctest.Headers("{}", 4, 2),
		"X86_PV_INFO before the first page": append(libxctest.Headers("{}", 3, 2), libxctest.Record(2, nil)...),
		"type 0x1, a page table": append(head,
			libxctest.Pages([]uint64{1 << typeShift}, content(1))...),
		"0 pages, want 1":                append(head, libxctest.Pages(nil)...),
		"1025 pages, want":               append(head, libxctest.Pages(make([]uint64, 1025))...),
		"want 16 for 1 pages, 0 of them": append(head, libxctest.Pages([]uint64{absent}, content(1))...),
		"VERIFY after":                   slices.Concat(head, page, libxctest.Record(13, nil)),
		"CHECKPOINT after":               slices.Concat(head, page, libxctest.Record(14, nil)),
		"PAGE_DATA after":                slices.Concat(head, page, libxctest.Record(9, nil), page),
		"HVM_CONTEXT at offset":          slices.Concat(head, page, long),
		"libxl's type 4": slices.Concat(head, page, libxctest.Record(0, nil),
			libxctest.Record(4, nil)),
		"page at offset 222: unexpected EOF":      slices.Concat(head, page[:40]),
		"record header at offset 182: unexpected": head,
	} {
		_, _, _, err := readAll(NewReader(bytes.NewReader(in)))
		var at *Error
		if err == nil || !strings.Contains(err.Error(), want) || !errors.As(err, &at) {
			t.Errorf("reading it = %v; want an Error with %q", err, want)
		}
	}
}

func TestVersion2NoStaticRecords(t *testing.T) {
	in := slices.Concat(libxctest.Headers("{}", 2, 2), libxctest.Pages([]uint64{9}, content(5)), libxctest.Tail())
	if _, memory, _, err := readAll(NewReader(bytes.NewReader(in))); err != nil || memory[9] != 5 {
		t.Errorf("memory = %v, %v; want 9: 5", memory, err)
	}
}

func FuzzReader(f *testing.F) {
	whole := wholeStream()
	f.Add(whole)
	f.Add(whole[:len(whole)/2])
	f.Add(libxctest.Headers("{}", 2, 1))
	f.Fuzz(func(t *testing.T, in []byte) {
		_, _ = Configure(in, func(config []byte) ([]byte, error) { return config, nil })
		head, _, tail, err := readAll(NewReader(bytes.NewReader(in)))
		if err == nil && len(head.Raw)+len(tail) > len(in) {
			t.Errorf("%d bytes of head and %d of tail out of %d", len(head.Raw), len(tail), len(in))
		}
	})
}
