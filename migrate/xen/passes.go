package xen

import "bumpless/migrate/libxc"

// The rules by which Xen's migration library, libxc, ends its passes over a running guest's memory (xg_sr_save.c,
// simple_precopy_policy). They are not configurable in Xen 4.17.
const (
	lastPass  = 5  // libxc suspends the guest after this pass
	fewEnough = 50 // libxc also suspends the guest after a pass, other than the first, with fewer pages than this
)

// closingPass is the first pass that can show which pages the guest has stopped writing. The second pass has all pages
// that were written during the long first pass.
const closingPass = 3

// passes tracks the passes that Xen's migration library makes over the guest's memory. The stream does not mark the end
// of a pass. It is inferred from two facts: every record of a pass except the last contains the maximum number of
// pages, and page frame numbers increase within a pass.
type passes struct {
	number      int // from 1
	pages       int // pages in the current pass
	frame       uint64
	closed      bool // the last record of the pass has been seen
	endReported bool // the end of the pass has been reported to the stream's reader
}

// take updates the current pass for one record of pages. missed is true if the record begins a new pass although the
// end of the previous pass was not reported. That happens if the previous pass ended with a record of the maximum size.
func (p *passes) take(batch []libxc.Page) (missed bool) {
	if p.number == 0 || p.closed || batch[0].Frame <= p.frame {
		missed = p.number > 0 && !p.endReported
		*p = passes{number: p.number + 1}
	}
	p.pages += len(batch)
	p.frame, p.closed = batch[len(batch)-1].Frame, len(batch) < libxc.MaxBatch
	return missed
}

// stops reports whether Xen suspends the guest after the current pass over its memory.
func (p *passes) stops() bool {
	return p.number >= lastPass || p.number > 1 && p.closed && p.pages < fewEnough
}
