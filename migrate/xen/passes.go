package xen

import "bumpless/migrate/libxc"

// libxc's pre-copy policy (xg_sr_save.c, simple_precopy_policy). It is not configurable in Xen 4.17.
const (
	lastPass  = 5  // libxc suspends the guest after this pass
	fewEnough = 50 // or after any pass but the first that has fewer pages than this
)

// passes tracks libxc's passes over the guest's memory. The stream does not mark the end of a pass. It is inferred from
// two facts: every record of a pass except the last is full, and frame numbers increase within a pass.
type passes struct {
	number      int // from 1
	pages       int // pages in the current pass
	frame       uint64
	closed      bool // the last record of the pass has been seen
	endReported bool // PassEnd has been returned for the pass
}

// take processes one record. missed is true if the previous pass ended without a PassEnd, which happens when its last
// record was full.
func (p *passes) take(batch []libxc.Page) (missed bool) {
	if p.number == 0 || p.closed || batch[0].Frame <= p.frame {
		missed = p.number > 0 && !p.endReported
		*p = passes{number: p.number + 1}
	}
	p.pages += len(batch)
	p.frame, p.closed = batch[len(batch)-1].Frame, len(batch) < libxc.MaxBatch
	return missed
}

// stops reports whether libxc suspends the guest after the current pass.
func (p *passes) stops() bool {
	return p.number >= lastPass || p.number > 1 && p.closed && p.pages < fewEnough
}
