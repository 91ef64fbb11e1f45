package send

import (
	"bumpless/migrate/pages"
	"bumpless/migrate/stream"
)

// Load is a snapshot of the table's backlog, used to estimate the downtime.
type Load struct {
	// ContentBytes is the size of all held and queued pages, excluding zero pages and pages dropped while queued.
	ContentBytes int64
	HeldBytes    int64   // size of the held pages, including zero pages
	Ratio        float64 // expected compression ratio of the pending and fresh pages
	LeavingBytes int64   // upper bound on the contents that are being written
	SentSteady   int     // see policy.PassStats
	Regions      int     // contiguous runs of waiting pages; 0 during the first transfer
	LinkWaits    bool    // the senders are CPU-bound and the link waits for them
}

// QueuedBytes returns the size of the contents that wait for the link and are not held back.
func (l Load) QueuedBytes() int64 { return max(0, l.ContentBytes-l.HeldBytes) }

// Load returns the current backlog. fresh is the number of fresh pages in the last pass (policy.PassStats.Fresh).
func (t *Table) Load(fresh int) Load {
	t.mu.Lock()
	l := Load{
		ContentBytes: int64(t.pages.Pending()) * stream.PageSize,
		HeldBytes:    int64(t.pages.Held()) * stream.PageSize,
		LeavingBytes: int64(t.leaving) * stream.PageSize,
		Ratio:        t.pages.Ratio(fresh),
		SentSteady:   t.pages.SentSteady(),
		LinkWaits:    t.linkWaits(),
	}
	waiting := t.pages.Waiting()
	t.mu.Unlock()
	l.Regions = pages.Regions(waiting)
	return l
}
