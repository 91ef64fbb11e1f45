package send

import (
	"bumpless/migrate/pages"
	"bumpless/migrate/stream"
)

// Load describes the pages that still have to be sent. It is used to estimate the downtime.
type Load struct {
	// ContentBytes is the size of all pages that are queued or postponed. It excludes zero pages and queued pages that
	// no longer need to be sent.
	ContentBytes int64
	HeldBytes    int64   // size of the pages that the policy has postponed, including zero pages
	Ratio        float64 // expected compression ratio of the pages that remain to be sent
	LeavingBytes int64   // upper bound on the size of the pages that the connections are writing now
	SentSteady   int     // pages modified in both of the last two passes and sent since; see policy.PassStats
	Regions      int     // contiguous runs of waiting pages; 0 until every page has been sent once
	LinkWaits    bool    // the senders are CPU-bound and the link waits for them
}

// QueuedBytes returns the size of the pages that are queued for sending, excluding those that the policy has postponed.
func (l Load) QueuedBytes() int64 { return max(0, l.ContentBytes-l.HeldBytes) }

// Load returns the amount of data that still has to be sent. fresh is the number of pages that the last pass over guest
// memory added to the waiting pages (policy.PassStats.Fresh).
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
