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
	BulkContents  = 32 // full pages while memory is first sent, when longer writes save CPU time
	BatchPages    = 64 // all pages, including deltas, references and zero pages
)

// state is the transfer state of a page.
type state uint8

const (
	idle   state = iota // nothing to send
	held                // postponed by the policy, because the guest will probably write it again
	queued              // waits for a sender
)

// entry is what the table knows about one page.
type entry[Tag comparable] struct {
	history policy.Page
	newest  Tag    // hash of the content that the hypervisor delivered last
	sent    Tag    // hash of the content that was sent last
	version uint32 // version that was sent last; 0 if never sent
	state   state
	carrier uint8 // connection that sent the page last and caches its content
	share   uint8 // size of the page's last transfer, in sixteenths of a page; see Learn
	flags
}

// flags are the properties of a page. They are bits, because each byte of an entry costs 0.025 % of the guest's RAM.
type flags uint8

const (
	hasContent  flags = 1 << iota // the page is waiting and is not zero
	isListed                      // the page is in Table.waiting
	isCarried                     // carrier is valid
	sentAgain                     // share was measured on the second or a later transfer
	isEstimated                   // the page's expected size comes from a measured sample; see sizeEstimate
	inBulk                        // the page is queued for its first transfer
	beingRead                     // the page was taken for sending, but Sent has not reported its content yet
)

func (f flags) has(flag flags) bool { return f&flag != 0 }

func (f *flags) set(flag flags, on bool) {
	if *f &^= flag; on {
		*f |= flag
	}
}

// Table tracks the transfer state of all pages of a guest. Pages are numbered from 0.
type Table[Tag comparable] struct {
	policy  policy.Policy
	traits  policy.Traits
	entries []entry[Tag]
	queue   queue
	likes   func(at int) uint64 // returns equal values for pages with equal content; see Carry
	waiting []int               // each postponed page once, plus some pages that have been released since
	idle    idleQueue           // postponed pages that may be sent when the link is idle
	held    int                 // number of pages that the policy has postponed
	maxHeld int
	ahead   bool // contents are read from guest memory when pages are sent; see ReadAhead
	seen    int  // number of pages that have arrived
	unsent  int  // number of non-zero pages that are queued for their first transfer
	stopped bool
	pass    uint32
	link    policy.LinkState // state of the link at the end of the last pass

	pending int              // number of non-zero pages that are postponed or queued
	size    sizeEstimate     // expected size of the waiting pages on the network
	brought policy.PassStats // statistics of the current pass
	// sentSteady and lastSentSteady count the sent pages that the guest modified in two consecutive passes over memory,
	// ending with the current pass and the last pass respectively.
	sentSteady, lastSentSteady int
}

// New returns a table for a guest with the given number of pages. The policy may postpone the transfer of at most
// maxHeld pages at a time.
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

// Arrive records that the hypervisor has delivered the page with index at, and queues or postpones its transfer. tag
// identifies the page's content, and zero marks a page of zeros. written is true if the guest is known to have just
// written the page, which then counts as rewritten. Arrive returns the tag of the page's previous content, and what the
// caller must do with its buffer for the page.
func (t *Table[Tag]) Arrive(at int, tag Tag, zero, written bool, now time.Duration) (was Tag, kept Kept) {
	e := &t.entries[at]
	was, e.newest = e.newest, tag
	if e.history.Dirtied == 0 {
		t.seen++
		if e.set(inBulk, !zero); !zero {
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
	if t.traits.DropUnchanged && e.version != 0 && tag == e.sent && !e.has(beingRead) {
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
	was := e.has(hasContent)
	e.set(hasContent, content)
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
	t.clearBulk(e)
	return t.keep(e, false)
}

// hold postpones the transfer of a page. If the page is queued, its queue entry stays in place and is skipped later. If
// the page is queued again before that entry is reached, it is sent from the old position.
func (t *Table[Tag]) hold(at int) {
	e := &t.entries[at]
	t.clearBulk(e)
	if e.state != held {
		e.state = held
		t.held++
	}
	if !e.has(isListed) {
		e.set(isListed, true)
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
	case e.has(isCarried):
		return int(e.carrier), true
	case e.has(hasContent) && connections > 0 && t.likes != nil:
		return int(t.likes(at) % connections), true // the connection that carries equal contents
	}
	return 0, false
}

// clearBulk removes the page from the count of pages that await their first transfer.
func (t *Table[Tag]) clearBulk(e *entry[Tag]) {
	if e.has(inBulk) {
		e.set(inBulk, false)
		t.unsent--
	}
}

// ReadAhead switches to the mode in which a page's content is read from guest memory when the page is sent. Waiting
// pages then need no buffers, so any number of them may be queued or postponed. A queued page that the guest writes
// again may still be postponed. The caller must call Sent for every non-zero page that it sends.
func (t *Table[Tag]) ReadAhead() { t.ahead, t.maxHeld = true, len(t.entries) }

// QueuePages is the maximum length of the send queue, in pages (8 MiB), while the contents of queued pages are
// buffered. It does not apply after Table.ReadAhead.
const QueuePages = 2048

// BulkSent reports whether the first transfer of the guest's memory is nearly complete: all but at most QueuePages
// pages have been sent once or postponed by the policy. The result is valid only at the end of a pass over memory.
func (t *Table[Tag]) BulkSent() bool { return !t.ahead || t.unsent <= QueuePages }

// BatchContents returns how many full pages a batch may currently contain. Batches are smaller once all memory has been
// sent once. The remaining pages are those that the guest keeps writing, and the later they are taken from the queue,
// the fewer must be sent again.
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
	if t.ahead { // the queue's length would overestimate, because many entries are zero pages or obsolete
		m.QueuedBytes = int64(max(0, t.pending-t.held)) * Size
	}
	return m
}

// PassEnd records the end of one of the hypervisor's passes over guest memory and returns the statistics of that pass.
// It asks the policy which postponed pages to send now, and queues them either at once or when the link is idle
// (policy.Traits.QuietestFirst). The measurements in link apply until the next pass ends.
func (t *Table[Tag]) PassEnd(link policy.LinkState) policy.PassStats {
	t.link = link
	brought := t.brought
	t.pass++
	t.brought = policy.PassStats{}
	t.lastSentSteady, t.sentSteady = t.sentSteady, 0
	t.size.lastFresh, t.size.fresh = t.size.fresh, 0
	t.size.last, t.size.now = t.size.now, sample{}
	t.idle.clear()
	releases := func(e *entry[Tag]) bool { return t.policy.Release(e.history, t.linkState(link.Now)) }
	if link.Resting {
		releases = t.restRule(link.RestBytes)
	}
	still := t.waiting[:0]
	for _, at := range t.waiting {
		e := &t.entries[at]
		if e.state == held && releases(e) {
			t.release(at, link.Now)
		}
		if e.set(isListed, e.state == held); e.has(isListed) {
			still = append(still, at)
		}
	}
	t.waiting = still
	t.idle.sort()
	return brought
}

// ReleaseAll queues all postponed pages. Call it when the guest is stopped; no page is postponed afterwards. Pages that
// were not modified recently go first, because the hypervisor's final scan is least likely to deliver them again.
// ReleaseAll visits only the postponed pages, because a walk over all pages of a large guest would use up the downtime
// budget.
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

// ReleaseQuiet queues the postponed pages that the current pass has not delivered, whatever the policy decides.
func (t *Table[Tag]) ReleaseQuiet() {
	t.idle.clear() // PassEnd fills it again
	for _, at := range t.waiting {
		if e := &t.entries[at]; e.state == held && e.history.LastPass < t.pass {
			t.enqueue(at)
		}
	}
}

// Sent records the tag (hash) of the content that was sent as the given version of a page. After ReadAhead, that
// content is read from guest memory and may be newer than the content that the hypervisor delivered.
func (t *Table[Tag]) Sent(at int, version uint32, tag Tag) {
	e := &t.entries[at]
	if e.version == version { // otherwise the page has been sent again since
		e.sent = tag
		e.set(beingRead, false)
	}
}

// Seed records that the destination has version 1 of a page before the page arrives, with the content that tag
// identifies.
func (t *Table[Tag]) Seed(at int, tag Tag) { t.entries[at].version, t.entries[at].sent = 1, tag }

// Holds reports whether the policy has postponed the transfer of a page.
func (t *Table[Tag]) Holds(at int) bool { return t.entries[at].state == held }

// Newest returns the tag of the page's most recently arrived content.
func (t *Table[Tag]) Newest(at int) Tag { return t.entries[at].newest }
