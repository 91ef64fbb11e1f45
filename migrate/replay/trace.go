package replay

import (
	"fmt"
	"time"

	"bumpless/migrate/pages"
)

// PageSize is the size of a page in bytes.
const PageSize = pages.Size

// Class describes a page's content: zero, unchanged, or its compressed size.
type Class uint8

// The classes. Those from packed upwards give the compressed size in sixteenths of a page, rounded up.
const (
	Zero      Class = 0
	Unchanged Class = 1 // written, but equal to what it was
	packed    Class = 2 // packed+0 is one sixteenth, packed+15 incompressible
	maxClass  Class = packed + pages.Sixteenths - 1
)

// Packed returns the class of a content that compresses to n bytes.
func Packed(n int) Class {
	s := (n + PageSize/pages.Sixteenths - 1) / (PageSize / pages.Sixteenths)
	return packed + Class(min(max(s, 1), pages.Sixteenths)-1)
}

// Bytes returns the compressed size of a content of this class, or 0 for Zero and Unchanged.
func (c Class) Bytes() int64 {
	if c < packed {
		return 0
	}
	return int64(c-packed+1) * PageSize / pages.Sixteenths
}

// Span is a run of consecutive pages of the same class.
type Span struct {
	First uint32 // number of the first page
	Count uint32
	Class Class
}

// Pass lists the pages that the guest modified between the previous scan of its memory and the scan at time At, sorted
// by page number.
type Pass struct {
	At    time.Duration // since the start of the first pass, in whole microseconds
	Spans []Span
}

// Bytes returns the uncompressed size of all pages in the pass.
func (p Pass) Bytes() (sum int64) {
	for _, s := range p.Spans {
		sum += int64(s.Count) * PageSize
	}
	return sum
}

// Trace is a recording of a guest's memory writes. Its first Pass lists all non-zero pages, and each later one the
// pages modified since.
type Trace struct {
	Pages  uint32 // total number of pages in all RAM blocks
	Passes []Pass
}

// Limits on the size of a recording of memory writes. They allow a guest of 64 GiB and an hour at ten scans per second.
const (
	MaxPages  = 1 << 24
	MaxPasses = 36_000
	maxPassAt = 24 * time.Hour
	// minLength is the minimum duration of a recording that contains writes. A simulation repeats the recording when it
	// ends, so its duration must not be close to zero.
	minLength = 100 * time.Millisecond
)

// Check validates the trace. The error names the invalid pass and span.
func (t Trace) Check() error {
	if t.Pages == 0 || t.Pages > MaxPages {
		return fmt.Errorf("trace: %d pages, want 1 to %d", t.Pages, MaxPages)
	}
	if len(t.Passes) == 0 || len(t.Passes) > MaxPasses {
		return fmt.Errorf("trace: %d passes, want 1 to %d", len(t.Passes), MaxPasses)
	}
	var last time.Duration
	for i, p := range t.Passes {
		if p.At < last || p.At > maxPassAt || p.At%time.Microsecond != 0 {
			return fmt.Errorf("trace: pass %d at %v: want whole microseconds, from %v to %v", i, p.At, last, maxPassAt)
		}
		last = p.At
		if err := p.check(t.Pages); err != nil {
			return fmt.Errorf("trace: pass %d: %w", i, err)
		}
	}
	if length := last - t.Passes[0].At; len(t.Passes) > 1 && length < minLength {
		return fmt.Errorf("trace: it lasts %v, want %v or more", length, minLength)
	}
	return nil
}

func (p Pass) check(pages uint32) error {
	next := uint64(0)
	for i, r := range p.Spans {
		switch {
		case r.Count == 0:
			return fmt.Errorf("span %d is empty", i)
		case uint64(r.First) < next:
			return fmt.Errorf("span %d begins at page %d: want %d or more", i, r.First, next)
		case uint64(r.First)+uint64(r.Count) > uint64(pages):
			return fmt.Errorf("span %d: pages %d to %d: the guest has %d",
				i, r.First, uint64(r.First)+uint64(r.Count)-1, pages)
		case r.Class > maxClass:
			return fmt.Errorf("span %d has the unknown class %d", i, r.Class)
		}
		next = uint64(r.First) + uint64(r.Count)
	}
	return nil
}

// Add appends a page to the pass, extending the last span if possible. Pages must be added by ascending number.
func (p *Pass) Add(page uint32, c Class) {
	if n := len(p.Spans); n > 0 {
		if r := &p.Spans[n-1]; r.Class == c && r.First+r.Count == page {
			r.Count++
			return
		}
	}
	p.Spans = append(p.Spans, Span{page, 1, c})
}
