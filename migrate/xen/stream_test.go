package xen

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"bumpless/migrate/libxc"
	"bumpless/migrate/libxc/libxctest"
	"bumpless/migrate/stream"

	"golang.org/x/sys/unix"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// written returns a Stream that reads the given parts from a pipe. refusals is the number of attempts to shrink the
// pipe that fail before one succeeds.
func written(t *testing.T, refusals int, parts ...[]byte) *Stream {
	t.Helper()
	r, w, err := os.Pipe()
	must(t, err)
	go func() {
		_, _ = w.Write(slices.Concat(parts...)) // a test may not read all
		w.Close()
	}()
	t.Cleanup(func() { r.Close() })
	return newStream(r, func(pages int) error {
		if pages == narrow && refusals > 0 {
			refusals--
			return unix.EBUSY
		}
		return nil
	})
}

// record returns a PAGE_DATA record with n pages, starting at frame first.
func record(first uint64, n int) []byte {
	frames, contents := make([]uint64, n), make([][]byte, n)
	for i := range frames {
		frames[i], contents[i] = first+uint64(i), bytes.Repeat([]byte{1}, libxc.PageSize)
	}
	return libxctest.Pages(frames, contents...)
}

// shape reads the stream and returns one string for each pass over guest memory. The string has a "+" for every 100
// pages and a "." for each further page.
func shape(t *testing.T, s *Stream) (passes []string, err error) {
	t.Helper()
	pages := 0
	for {
		r, err := s.Next()
		if err != nil {
			return passes, err
		}
		switch r.Kind {
		case stream.Page:
			pages++
		case stream.PassEnd:
			passes = append(passes, map[bool]string{true: "last ", false: ""}[r.Last]+strings.Repeat("+",
				pages/100)+strings.Repeat(".", pages%100))
			pages = 0
		case stream.SectionEnd:
			_, err := s.Tail()
			return append(passes, strings.Repeat(".", pages)), err
		}
	}
}

func TestPassEndPrecedesLastPages(t *testing.T) {
	head, tail := libxctest.Head(libxctest.Config("g", 16<<10)), libxctest.Tail()
	for name, c := range map[string]struct {
		refusals int // how many attempts to shrink the pipe fail
		records  [][]byte
		want     []string
	}{
		"five passes and the stopped guest": {
			0, [][]byte{record(0, 60), record(1, 55), record(1, 54), record(1, 53), record(1, 52), record(1, 3)},
			[]string{strings.Repeat(".", 43), strings.Repeat(".", 70), strings.Repeat(".", 54), strings.Repeat(".", 53),
				"last " + strings.Repeat(".", 52), "....."}},
		"a pipe that is narrow late": {
			2, [][]byte{record(0, 60), record(1, 55), record(1, 54), record(1, 53), record(1, 52), record(1, 3)},
			[]string{strings.Repeat(".", 43), strings.Repeat(".", 55), strings.Repeat(".", 54), strings.Repeat(".", 68),
				"last " + strings.Repeat(".", 52), "....."}},
		"a pipe that stays wide": {
			99, [][]byte{record(0, 60), record(1, 49), record(1, 3)},
			[]string{strings.Repeat(".", 43), "last " + strings.Repeat(".", 49), strings.Repeat(".", 20)}},
		"few dirty pages": {
			0, [][]byte{record(0, 5), record(1, 4), record(7, 1)},
			[]string{"", "last .......", "..."}},
		"a first pass of full records": {
			0, [][]byte{record(0xfc000, 1024), record(0, 3), record(0, 3)},
			[]string{"++++++++++" + strings.Repeat(".", 24), "last .", "....."}},
	} {
		got, err := shape(t, written(t, c.refusals, append(append([][]byte{head}, c.records...), tail)...))
		if err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%s: %q, %v; want %q", name, got, err, c.want)
		}
	}
}

func TestEarlySuspendIsAnError(t *testing.T) {
	full, few := record(0, 1024), record(1, 16)
	for name, records := range map[string][][]byte{
		"a fifth pass of full records":           {full, full, full, full, full, full},
		"a last pass that the pipe has room for": {full, few},
	} {
		parts := append([][]byte{libxctest.Head(libxctest.Config("g", 16<<10))}, records...)
		if _, err := shape(t, written(t, 10, parts...)); !errors.Is(err, errSuspended) {
			t.Errorf("%s = %v; want %v", name, err, errSuspended)
		}
	}
}

func TestPipeShrinksBeforePassEnd(t *testing.T) {
	// The map gives, for each guest size in KiB, the page frame at which Xen's first pass over memory ends. The values
	// come from an observed migration and from xl's memory layout.
	for kib, end := range map[int]uint64{
		128 << 10: 0xff000,
		3 << 20:   0xff000,
		8 << 20:   0x100000 + (8<<20)/4 - 0xf0000,
	} {
		l, err := layoutOf([]byte(libxctest.Config("g", kib)))
		must(t, err)
		if near := l.nearEnd(); near >= end-libxc.MaxBatch || near+32*libxc.MaxBatch < end {
			t.Errorf("%d KiB: narrow from frame 0x%x on; want some records before 0x%x", kib, near, end)
		}
	}
}

func TestLayoutCoversAllFrames(t *testing.T) {
	for kib, frames := range map[int]map[uint64]bool{
		128 << 10: {0: true, 0x7fff: true, 0x9000: false, 0xfc000: true, 0xfeffe: true, 1 << 20: false},
		8 << 20: {
			0:                true,
			0xeffff:          true,
			0xfeffe:          true,
			1 << 20:          true,
			1<<20 + 0x10ffff: true,
			1<<20 + 0x200000: false,
		},
	} {
		l, err := layoutOf([]byte(libxctest.Config("g", kib) + "\x00"))
		must(t, err)
		raw, err := l.encode()
		must(t, err)
		again, err := decode(raw)
		must(t, err)
		for frame, has := range frames {
			block, offset, err := again.find(frame)
			if (err == nil) != has {
				t.Errorf("%d KiB: find(0x%x) = %v; want it there: %v", kib, frame, err, has)
			}
			if err == nil && l[block].First+offset/libxc.PageSize != frame {
				t.Errorf("%d KiB: frame 0x%x is page %d of block %d", kib, frame, offset/libxc.PageSize, block)
			}
		}
	}
	for want, config := range map[string]string{
		"0 KiB":     `{"b_info": {}}`,
		"invalid":   "memory=128",
		"want 1 to": `{"b_info": {"max_memkb": 99999999999999}}`,
	} {
		if _, err := layoutOf([]byte(config)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("layoutOf(%s) = %v; want %s", config, err, want)
		}
	}
}

// FuzzStream checks that every page content is read exactly once, for any sequence of records.
func FuzzStream(f *testing.F) {
	f.Add(uint8(0), []byte{60, 0, 0, 55, 1, 0, 54, 1, 0, 3, 1, 1})
	f.Add(uint8(9), []byte{255, 0, 0, 255, 1, 3, 40, 1, 7})
	f.Fuzz(func(t *testing.T, refusals uint8, in []byte) {
		contents := 0
		parts := [][]byte{libxctest.Head(libxctest.Config("g", 16<<10))}
		// Three input bytes define a record: its page count, its first frame, and how many pages are absent.
		for ; len(in) >= 3 && len(parts) < 12; in = in[3:] {
			var frames []uint64
			var data [][]byte
			for i := range min(libxc.MaxBatch, 1+int(in[0])*5) {
				frame := uint64(in[1]) + uint64(i)
				if i%8 < int(in[2])%9 {
					frame |= uint64(libxc.Absent) << 60
				} else {
					data = append(data, bytes.Repeat([]byte{1}, libxc.PageSize))
				}
				frames = append(frames, frame)
			}
			contents += len(data)
			parts = append(parts, libxctest.Pages(frames, data...))
		}
		if len(parts) == 1 {
			return
		}
		passes, err := shape(t, written(t, int(refusals), append(parts, libxctest.Tail())...))
		if errors.Is(err, errSuspended) {
			return
		}
		got := 0
		for _, p := range passes {
			got += 100*strings.Count(p, "+") + strings.Count(p, ".")
		}
		if err != nil || got != contents {
			t.Errorf("%d pages, %v; want %d", got, err, contents)
		}
	})
}

func FuzzLayout(f *testing.F) {
	f.Add([]byte(`[{"name": "low", "first": 0, "pages": 300}]`))
	f.Add([]byte(`[{"name": "low", "first": 0, "pages": 9223372036854775807}]`))
	f.Fuzz(func(t *testing.T, in []byte) {
		l, err := decode(in)
		if err != nil {
			return
		}
		for _, b := range l.blocks() {
			if b.Size == 0 || b.Size > stream.MaxRAMBytes {
				t.Errorf("%s: a block of %d bytes", in, b.Size)
			}
		}
	})
}
