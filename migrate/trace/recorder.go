package trace

import (
	"errors"
	"fmt"
	"os"
	"time"

	"bumpless/migrate/digest"
	"bumpless/migrate/link"
	"bumpless/migrate/replay"
)

// recorder builds a trace for package replay from the pages that the guest dirties. It compresses each page separately,
// which takes 20 µs of CPU time and compresses slightly worse than a batch. It is meant for measurements, not for moves
// in production.
type recorder struct {
	path       string
	until      time.Duration // length of the recording
	hasher     *digest.Hasher
	compressor *link.Compressor
	tags       []digest.Tag // hash of each page's newest content
	trace      replay.Trace
	pass       replay.Pass
	spans      int
}

// maxTraceSpans is the maximum number of page ranges in a recording, which then takes 48 MB of memory.
const maxTraceSpans = 4 << 20

var errLongTrace = errors.New("record the trace: the guest dirties too much for a trace of that length")

func newRecorder(path string, length time.Duration, h *digest.Hasher, pages int) (*recorder, error) {
	if pages > replay.MaxPages {
		return nil, fmt.Errorf("record the trace: a guest of %d pages, at most %d can be recorded",
			pages, replay.MaxPages)
	}
	c, err := link.NewCompressor()
	if err != nil {
		return nil, err
	}
	return &recorder{
		path:       path,
		until:      length,
		hasher:     h,
		compressor: c,
		tags:       make([]digest.Tag, pages),
		trace:      replay.Trace{Pages: uint32(pages)},
	}, nil
}

// page records the arrival of page number at. data is nil for a zero page.
func (r *recorder) page(at int, data []byte) error {
	is := r.hasher.Tag(0, uint64(at), data)
	was := r.tags[at]
	r.tags[at] = is
	class := replay.Zero
	switch {
	case len(r.trace.Passes) > 0 && is == was:
		class = replay.Unchanged
	case data != nil:
		packed, _ := r.compressor.Compress(data, link.Usual)
		class = replay.Packed(len(packed))
	case len(r.trace.Passes) == 0:
		return nil // the first pass lists only non-zero pages
	}
	before := len(r.pass.Spans)
	r.pass.Add(uint32(at), class)
	if r.spans += len(r.pass.Spans) - before; r.spans > maxTraceSpans {
		return errLongTrace
	}
	return nil
}

// end completes the list of pages that one of QEMU's scans found at the time found. If the recording is long enough, it
// writes the trace file and returns true.
func (r *recorder) end(found, now time.Duration) (complete bool, err error) {
	r.pass.At = found.Truncate(time.Microsecond)
	r.trace.Passes = append(r.trace.Passes, r.pass)
	r.pass = replay.Pass{}
	if now < r.until && len(r.trace.Passes) < replay.MaxPasses {
		return false, nil
	}
	file, err := r.trace.Encode()
	if err == nil {
		err = os.WriteFile(r.path, file, 0o600)
	}
	if err != nil {
		return false, fmt.Errorf("record the trace: %w", err)
	}
	return true, nil
}
