package pages

import (
	"time"

	"bumpless/migrate/policy"
)

// Size is the size of a page in bytes.
const Size = 4096

// Limits for a batch, which is a group of pages that are compressed together and written at once.
const (
	BatchContents = 16 // full pages: 64 KiB, beyond which compression gains nothing
	BulkContents  = 32 // full pages during the first transfer, where fewer and longer writes save CPU time
	BatchPages    = 64 // all pages, including deltas, references and zero pages
)

// state is the transfer state of a page.
type state uint8

const (
	idle   state = iota // nothing to send
	held                // waits until the policy releases it
	queued              // waits for a sender
)

// entry is the table's record of one page.
type entry[Tag comparable] struct {
	history   policy.Page
	newest    Tag    // tag of the content that arrived last
	sent      Tag    // tag of the content that was sent last
	version   uint32 // version that was sent last; 0 if never sent
	state     state
	content   bool  // the page is waiting and is not zero
	listed    bool  // the page is in Table.waiting
	carrier   uint8 // connection that sent the page last and caches its content
	carried   bool  // carrier is valid
	share     uint8 // see Learn
	again     bool  // share was measured on the second or a later transfer
	estimated bool  // see sizeEstimate
	bulk      bool  // the page is queued for its first transfer
	reading   bool  // the page was taken for sending, but Sent has not reported its content yet
}

// Table tracks the transfer state of all pages of a guest. Pages are numbered from 0.
type Table[Tag comparable] struct {
	policy  policy.Policy
	traits  policy.Traits
	entries []entry[Tag]
	queue   queue
	likes   func(at int) uint64 // see Carry
	waiting []int               // each held page once, plus some pages that were released since
	idle    idleQueue           // held pages that may be sent when the link is idle
	held    int                 // number of held pages
	maxHeld int
	ahead   bool // see ReadAhead
	seen    int  // number of pages that have arrived
	unsent  int  // number of non-zero pages that are queued for their first transfer
	stopped bool
	pass    uint32
	link    policy.LinkState // state of the link at the end of the last pass

	pending int              // number of non-zero pages that are held or queued
	size    sizeEstimate     // expected size of the pending and fresh pages on the link
	brought policy.PassStats // statistics of the current pass
	// sentSteady and lastSentSteady count the sent pages that were dirty in two consecutive passes, for the current
	// and the last pass.
	sentSteady, lastSentSteady int
}

// New returns a table for a guest with the given number of pages. At most maxHeld pages are held back at a time.
// Passes are numbered from 1.
func New[Tag comparable](p policy.Policy, pages, maxHeld int) *Table[Tag] {
	t := &Table[Tag]{policy: p, traits: p.Traits(), entries: make([]entry[Tag], pages), maxHeld: maxHeld, pass: 1}
	for i := range t.entries {
		// Write each entry now. Memory that is read before it is written, as in Arrive, costs two page faults.
		t.entries[i].state = idle
	}
	return t
}

// Kept describes what the caller of Arrive must do with its buffer for the page's content.
type Kept uint8

// The actions for a page's buffer.
const (
	None        Kept = iota // the page has no buffer and needs none
	Taken                   // allocate a buffer and store the content
	Overwritten             // overwrite the older content in the existing buffer
	Freed                   // free the existing buffer; neither content is needed
)

// Arrive records that page at arrived from the guest with the tag is. zero marks a zero page. written is true if the
// guest is known to have just written the page, which then counts as rewritten. Arrive returns the page's previous tag
// and what to do with the page's buffer.
func (t *Table[Tag]) Arrive(at int, is Tag, zero, written bool, now time.Duration) (was Tag, kept Kept) {
	e := &t.entries[at]
	was, e.newest = e.newest, is
	if e.history.Dirtied == 0 {
		t.seen++
		if e.bulk = !zero; e.bulk {
			t.unsent++
		}
		if written {
			e.history = e.history.Touch(t.pass, now)
		}
	}
	e.history = e.history.Touch(t.pass, now)
	t.brought.Add(e.history, e.state != idle)
	if e.state == idle {
		t.size.fresh += t.willTake(e)
	}
	if t.traits.DropUnchanged && e.version != 0 && is == e.sent && !e.reading {
		return was, t.forget(e)
	}
	kept = t.keep(e, !zero)
	switch {
	case e.state == queued && !t.ahead:
	case !t.stopped && (e.state == held || t.held < t.maxHeld) && t.policy.Hold(e.history, t.linkState(now)):
		t.hold(at)
	case e.state == queued:
	default:
		t.enqueue(at)
	}
	return was, kept
}

// keep records whether the page has content to send, and returns the action for its buffer.
func (t *Table[Tag]) keep(e *entry[Tag], content bool) Kept {
	was := e.content
	e.content = content
	switch {
	case content && was:
		t.expects(e, false)
		t.expects(e, true)
		return Overwritten
	case content:
		t.pending++
		t.expects(e, true)
		return Taken
	case was:
		t.pending--
		t.expects(e, false)
		return Freed
	}
	return None
}

// forget cancels a page's pending transfer, because the destination already has that content. A queued page stays in
// the queue and is skipped.
func (t *Table[Tag]) forget(e *entry[Tag]) Kept {
	if e.state == held {
		t.held--
	}
	e.state = idle
	return t.keep(e, false)
}

// hold holds a page back. A queued page leaves its entry in the queue. If the page is queued again before that entry
// is reached, it is sent from the old position.
func (t *Table[Tag]) hold(at int) {
	e := &t.entries[at]
	t.clearBulk(e)
	if e.state != held {
		e.state = held
		t.held++
	}
	if !e.listed {
		e.listed = true
		t.waiting = append(t.waiting, at)
	}
}

func (t *Table[Tag]) enqueue(at int) {
	e := &t.entries[at]
	if e.state == held {
		t.held--
	}
	e.state = queued
	if connection, is := t.connectionOf(at); is {
		t.queue.addFor(connection, at)
	} else {
		t.queue.add(at)
	}
}

// connectionOf returns the connection that should send a page, or false if any connection may send it.
func (t *Table[Tag]) connectionOf(at int) (connection int, is bool) {
	switch e, connections := &t.entries[at], uint64(len(t.queue.own)); {
	case e.carried:
		return int(e.carrier), true
	case e.content && connections > 0 && t.likes != nil:
		return int(t.likes(at) % connections), true // the connection that carries equal contents
	}
	return 0, false
}

// clearBulk removes the page from the count of pages that await their first transfer.
func (t *Table[Tag]) clearBulk(e *entry[Tag]) {
	if e.bulk {
		e.bulk = false
		t.unsent--
	}
}

// ReadAhead switches to the mode in which contents are read from guest memory when pages are sent. Any number of pages
// may then be queued or held, and a queued page that is written again may be held. The caller must call Sent for every
// non-zero page that it sends.
func (t *Table[Tag]) ReadAhead() { t.ahead, t.maxHeld = true, len(t.entries) }

// QueuePages is the maximum length of the queue without ReadAhead, in pages (8 MiB).
const QueuePages = 2048

// BulkSent reports whether the first transfer is nearly complete, which means that every page has been sent once, is
// held, or is among the last QueuePages in the queue. The result is valid only at the end of a pass.
func (t *Table[Tag]) BulkSent() bool { return !t.ahead || t.unsent <= QueuePages }

// BatchContents returns the current limit of full pages per batch. Batches are smaller after the first transfer,
// because the remaining pages are those that the guest writes, and sending them later avoids repeats.
func (t *Table[Tag]) BatchContents() int {
	if t.pass == 1 || t.unsent > QueuePages {
		return BulkContents
	}
	return BatchContents
}

// linkState returns the current LinkState for the policy.
func (t *Table[Tag]) linkState(now time.Duration) policy.LinkState {
	m := t.link
	m.Now, m.Pass, m.QueuedBytes = now, t.pass, int64(t.queue.length)*Size
	if t.ahead { // most queue entries may be zero pages or stale entries
		m.QueuedBytes = int64(max(0, t.pending-t.held)) * Size
	}
	return m
}

// PassEnd ends a pass and returns its statistics. It queues the pages that the policy releases, either at once or when
// the link is idle (policy.Traits.QuietestFirst). The link measurements in link apply until the next pass ends.
func (t *Table[Tag]) PassEnd(link policy.LinkState) policy.PassStats {
	t.link = link
	brought := t.brought
	t.pass++
	t.brought = policy.PassStats{}
	t.lastSentSteady, t.sentSteady = t.sentSteady, 0
	t.size.lastFresh, t.size.fresh = t.size.fresh, 0
	t.size.last, t.size.now = t.size.now, sample{}
	t.idle.clear()
	still := t.waiting[:0]
	for _, at := range t.waiting {
		e := &t.entries[at]
		if e.state == held && t.policy.Release(e.history, t.linkState(link.Now)) {
			t.release(at, link.Now)
		}
		if e.listed = e.state == held; e.listed {
			still = append(still, at)
		}
	}
	t.waiting = still
	t.idle.sort()
	return brought
}

// ReleaseAll queues all held pages when the guest is stopped. No page is held afterwards. Pages that were not dirtied
// recently go first, because they are the least likely to arrive again. ReleaseAll visits only the held pages, because
// a walk over all pages of a large guest would take as long as the budget.
func (t *Table[Tag]) ReleaseAll() {
	t.stopped = true
	t.idle.clear()
	for _, recent := range []bool{false, true} {
		for _, at := range t.waiting {
			if e := &t.entries[at]; e.state == held && (e.history.LastPass+1 >= t.pass) == recent {
				t.enqueue(at)
			}
		}
	}
}

// Sent records the tag of the content that was sent as the given version of a page. With ReadAhead, that content may
// differ from the content that arrived.
func (t *Table[Tag]) Sent(at int, version uint32, is Tag) {
	e := &t.entries[at]
	if e.version == version { // otherwise the page has been sent again since
		e.sent, e.reading = is, false
	}
}

// Holds reports whether a page is held back.
func (t *Table[Tag]) Holds(at int) bool { return t.entries[at].state == held }

// Newest returns the tag of the page's most recently arrived content.
func (t *Table[Tag]) Newest(at int) Tag { return t.entries[at].newest }
