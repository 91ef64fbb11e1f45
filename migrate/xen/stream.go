package xen

import (
	"bytes"
	"errors"
	"fmt"
	"os"

	"bumpless/migrate/libxc"
	"bumpless/migrate/stream"
)

// readAtOnce is the most pages that one read takes from the pipe.
const readAtOnce = wide

// Stream reads the migration stream that the source's xl writes.
type Stream struct {
	pipe   *os.File
	in     *libxc.Reader
	width  width
	layout layout
	step   int // calls to Next so far; the first two return the stream's header and the memory layout
	passes passes
	// mayStop is true once Next has reported the end of Xen's last pass over the running guest's memory. Reading
	// further lets Xen suspend the guest.
	mayStop bool

	batch    []libxc.Page // the remaining pages of the current record
	contents int          // how many of the record's page contents are not read yet
	buffer   [readAtOnce * libxc.PageSize]byte
	read     []byte // page contents that were read but not yet returned
}

func newStream(pipe *os.File, resize func(pages int) error) *Stream {
	return &Stream{pipe: pipe, in: libxc.NewReader(pipe), width: newWidth(resize)}
}

// Next returns the next item. It reports the end of a pass over guest memory (PassEnd) early, while the last pages of
// that pass are still in the pipe. Until the caller reads them, xl is blocked, and neither scans for dirty pages nor
// suspends the guest.
func (s *Stream) Next() (stream.Item, error) {
	switch s.step++; s.step {
	case 1:
		return s.head()
	case 2:
		raw, err := s.layout.encode()
		return stream.Item{Kind: stream.RAMStart, Raw: raw, Blocks: s.layout.blocks()}, err
	}
	if s.mayStop {
		s.width.widen()
	}
	for {
		if s.passEnds() {
			return s.endPass()
		}
		if len(s.batch) > 0 {
			p := s.batch[0]
			s.batch = s.batch[1:]
			if p.Type == libxc.Absent {
				continue // the destination keeps whatever it has at this frame
			}
			return s.page(p)
		}
		if ended, missed, err := s.next(); ended || err != nil {
			return stream.Item{Kind: stream.SectionEnd, Last: true}, err
		} else if missed {
			return stream.Item{Kind: stream.PassEnd, More: true}, nil
		}
	}
}

func (s *Stream) head() (stream.Item, error) {
	head, err := s.in.Head()
	if err != nil {
		return stream.Item{}, err
	}
	s.layout, err = layoutOf(head.Config)
	return stream.Item{Kind: stream.Config, Raw: head.Raw}, err
}

// endsLater reports whether the last pages of the current pass over guest memory must be left unread for now. They keep
// xl blocked until Next has reported the end of the pass.
func (s *Stream) endsLater() bool { return s.passes.closed && !s.passes.endReported && !s.mayStop }

// passEnds reports whether it is time to report the end of the current pass over guest memory. That is the case when
// all its pages have been returned except those that are left in the pipe to keep xl blocked.
func (s *Stream) passEnds() bool {
	return s.endsLater() && len(s.read) == 0 && s.contents <= s.width.left()
}

func (s *Stream) endPass() (stream.Item, error) {
	last := s.passes.stops()
	if last && !s.width.holds(s.contents) {
		return stream.Item{}, errSuspended
	}
	s.passes.endReported, s.mayStop = true, last
	closing := last || s.passes.number >= closingPass
	return stream.Item{Kind: stream.PassEnd, Last: last, Closing: closing, More: !last}, nil
}

// bulkIsOver reports whether Xen's first pass over the guest's memory is complete or nearly complete.
func (s *Stream) bulkIsOver() bool {
	return s.passes.number > 1 || s.passes.closed || s.passes.frame >= s.layout.nearEnd()
}

// next reads the next record of pages. ended is true after the guest's last page. missed is true if a new pass over
// guest memory has begun although the end of the previous one was not reported.
func (s *Stream) next() (ended, missed bool, err error) {
	if s.bulkIsOver() && !s.mayStop {
		s.width.narrow()
	}
	batch, err := s.in.Batch()
	if err != nil || batch == nil {
		return true, false, err
	}
	before := s.passes.number
	if missed = s.passes.take(batch); missed && before == lastPass {
		// The last pass ended with a record of the maximum size, so its end went unnoticed.
		return false, false, errSuspended
	}
	s.batch, s.contents = batch, 0
	for _, p := range batch {
		if p.Type.HasContent() {
			s.contents++
		}
	}
	return false, missed, nil
}

var errSuspended = errors.New("the guest was suspended before it was allowed to, " +
	"because the end of Xen's last copy pass was not detected in time; retry the move")

func (s *Stream) page(p libxc.Page) (stream.Item, error) {
	if !p.Type.HasContent() {
		return stream.Item{}, fmt.Errorf("the guest's page frame 0x%x has type 0x%x, so it is faulty or has no content; "+
			"check the host's memory for errors", p.Frame, uint8(p.Type))
	}
	if err := s.fill(); err != nil {
		return stream.Item{}, err
	}
	block, offset, err := s.layout.find(p.Frame)
	r := stream.Item{Kind: stream.Page, Block: block, Offset: offset, Data: s.read[:libxc.PageSize]}
	s.read = s.read[libxc.PageSize:]
	if r.Zero = bytes.Equal(r.Data, zeros[:]); r.Zero {
		r.Data = nil
	}
	return r, err
}

var zeros [libxc.PageSize]byte

// fill reads page contents into the buffer if it is empty.
func (s *Stream) fill() error {
	if len(s.read) > 0 {
		return nil
	}
	n := min(s.contents, readAtOnce)
	if s.endsLater() {
		n = min(n, s.contents-s.width.left()) // leave the last pages in the pipe
	}
	s.contents -= n
	s.read = s.buffer[:n*libxc.PageSize]
	return s.in.Contents(s.read)
}

// Paused does nothing. Unlike QEMU, xl does not scan for dirty pages while the stream is not read, so the pipe holds no
// outdated pass.
func (s *Stream) Paused() {}

// Tail returns the guest's device state.
func (s *Stream) Tail() ([]byte, error) { return s.in.Tail() }

// Close closes this process's end of the pipe. A pending read returns an error.
func (s *Stream) Close() { s.pipe.Close() }
