package send

import (
	"fmt"
	"sync"
	"time"

	"bumpless/migrate/digest"
	"bumpless/migrate/link"
	"bumpless/migrate/memory"
	"bumpless/migrate/pages"
	"bumpless/migrate/policy"
	"bumpless/migrate/stream"
)

// Table holds a guest's pages at the source. It combines their state (package pages) with their contents, and is safe
// for concurrent use by the reader and the senders.
type Table struct {
	mu      sync.Mutex
	changed sync.Cond // signalled when the queue changes or the guest is stopped
	pages   *pages.Table[digest.Tag]
	data    map[int]*memory.Page // buffered copies of unsent pages, except of pages that are read when sent
	pool    memory.Pool
	hasher  *digest.Hasher
	sum     digest.Sum
	blocks  []stream.Block
	first   []int // index of each block's first page

	kinds   link.Kind // highest page encoding that the destination supports
	sending int       // batches taken and not yet written
	leaving int       // upper bound on the number of full pages in the batches being written
	link    saturation
	closed  bool
	resting bool // see policy.LinkState.Resting
	dry     bool // the senders have been idle since the last call of RanDry

	probes [][]int // for each connection, sample pages whose delta size it should measure; see deltasample.go

	taken     int // number of non-zero pages that the senders have taken
	stored    int // number of pages that have a buffered copy in data
	maxStored int // the move fails if more pages than this are buffered

	// unsettled is the number of pages, at the end of the table, that the destination may still report in a SEED frame.
	unsettled int
	scrub     *scrubber // nil unless the table belongs to a standby

	readAhead
	// Detects regions that the guest keeps writing; set only during the first pass over memory, and used only by the
	// goroutine that calls Arrive.
	Hotspots *memory.Hotspots
}

// readAhead holds the guest's memory file and whether contents are read from it when they are sent.
type readAhead struct {
	memory *memory.File // nil if there is no memory file; all waiting pages are then buffered in the table
	began  time.Time
	ahead  bool  // pages are read from the file when sent instead of being buffered, so the queue has no limit
	read   int64 // bytes read from the file
}

// NewTable returns the table for a guest with the given RAM blocks. The table buffers at most maxHeld pages whose
// transfer the policy has postponed. file is the guest's memory file, or nil. The table takes ownership of it. Pages
// that are read from the file when they are sent need no buffer, so any number of them may wait.
func NewTable(p policy.Policy, h *digest.Hasher, blocks []stream.Block, maxHeld int, file *memory.File) *Table {
	t := &Table{
		hasher:    h,
		blocks:    blocks,
		maxStored: 2 * (maxHeld + maxQueued),
		readAhead: readAhead{memory: file, began: time.Now()},
	}
	t.changed.L = &t.mu
	total := 0
	for _, b := range blocks {
		t.first = append(t.first, total)
		total += int(b.Pages())
	}
	t.pages, t.data = pages.New[digest.Tag](p, total, maxHeld), map[int]*memory.Page{}
	if file != nil {
		t.pages.ReadAhead()
	}
	return t
}

// maxQueued is the maximum number of buffered pages in the send queue. At that limit the move stops reading the
// migration stream, which in turn blocks the source's QEMU.
const maxQueued = pages.QueuePages

// readsAhead reports whether queued pages are read from the guest's memory file when they are sent, instead of being
// buffered when they arrive. It switches to that mode once the link proves slow (see policy.InOrder). Pages that the
// policy has postponed are read from the file in either mode.
func (t *Table) readsAhead() bool {
	if t.memory != nil && !t.ahead {
		t.ahead = !policy.InOrder(time.Since(t.began), t.pages.Seen(), t.pages.Pages(), t.linkBusy())
	}
	return t.ahead
}

// linkBusy returns how long the link has been the bottleneck, or 0 if it currently is not.
func (t *Table) linkBusy() time.Duration {
	if t.link.since.IsZero() {
		return 0
	}
	return time.Since(t.link.since)
}

// linkWaits reports whether the source's CPU rather than the network link is the bottleneck. It is false until that has
// been measured.
func (t *Table) linkWaits() bool { return t.link.known && t.link.since.IsZero() }

// full reports whether Arrive must block before it accepts a page of the given block.
func (t *Table) full(block int) bool {
	switch {
	case t.pages.Stopped() || t.closed:
		return false
	case t.ahead && t.memory.Has(block):
		return false
	case t.ahead:
		// Limit the pages that occupy a buffer, not the length of the queue, because most queued pages are read from
		// the memory file later. Block only while the senders have work that will free buffers. Otherwise all buffers
		// belong to pages that the policy has postponed, and those are released only after more of the stream is read,
		// so blocking would deadlock.
		return t.stored >= maxQueued && (t.pages.Queued() > 0 || t.sending > 0)
	}
	return t.pages.Queued() >= maxQueued
}

// Arrive adds a page from the hypervisor's migration stream to the pages to send. It blocks while the send queue is
// full, except when the guest is stopped, because the stream must then be read at full speed. If too many pages are
// buffered, it returns an error, which ends the move.
func (t *Table) Arrive(block int, offset uint64, data []byte, now time.Duration) error {
	at := t.Place(block, offset)
	tagged := t.hasher.Tag(block, offset/stream.PageSize, data)
	written := t.memory.Has(block) && t.Hotspots.IsHot(offset/stream.PageSize, data)
	t.mu.Lock()
	defer t.mu.Unlock()
	for at >= t.pages.Pages()-t.unsettled && !t.closed {
		t.changed.Wait()
	}
	for t.full(block) {
		if t.readsAhead() && t.memory.Has(block) {
			break
		}
		t.changed.Wait()
	}
	if t.memory.Has(block) && t.pages.Delivered(at) != t.pages.Pass() {
		t.scrub.note(at)
	}
	queued := t.pages.Queued()
	was, kept := t.pages.Arrive(at, tagged, data == nil, written, now)
	t.sum.Replace(was, tagged)
	if t.memory.Has(block) && (t.ahead || t.pages.Holds(at)) {
		t.drop(at) // the content will be read from the file when the page is sent
	} else {
		t.keep(at, data, kept)
	}
	if t.pages.Queued() > queued {
		t.changed.Broadcast()
	}
	if t.stored > t.maxStored {
		return fmt.Errorf("%d MiB of memory wait to be sent, more than the migration process buffers for one guest",
			t.stored*stream.PageSize>>20)
	}
	return nil
}

// Place returns the table index of the page at a byte offset in a block.
func (t *Table) Place(block int, offset uint64) int {
	return t.first[block] + int(offset/stream.PageSize)
}

// Pages returns the guest's total number of pages.
func (t *Table) Pages() int { return t.pages.Pages() }

func (t *Table) blockOf(at int) int {
	block := 0
	for block+1 < len(t.first) && t.first[block+1] <= at {
		block++
	}
	return block
}

// keep stores, overwrites or frees a page's content, as pages.Table.Arrive requested.
func (t *Table) keep(at int, data []byte, kept pages.Kept) {
	switch kept {
	case pages.Taken:
		t.stored++
		c := t.pool.Get()
		copy(c[:], data)
		t.data[at] = c
	case pages.Overwritten:
		if c := t.data[at]; c != nil { // otherwise the content is read when the page is sent
			copy(c[:], data)
		}
	case pages.Freed:
		t.drop(at)
	}
}

// drop frees a page's stored content, if there is any.
func (t *Table) drop(at int) {
	if c := t.data[at]; c != nil {
		t.stored--
		t.pool.Put(c)
		delete(t.data, at)
	}
}

// contentOf returns the content hash of a page's newest content.
func (t *Table) contentOf(at int) digest.ContentHash {
	block := t.blockOf(at)
	return t.hasher.Content(block, uint64(at-t.first[block]), t.pages.Newest(at))
}

// EndPass records the end of one of the hypervisor's passes over guest memory and returns the statistics of that pass;
// see pages.Table.PassEnd.
func (t *Table) EndPass(link policy.LinkState) policy.PassStats {
	t.mu.Lock()
	defer t.mu.Unlock()
	defer t.changed.Broadcast()
	brought := t.pages.PassEnd(link)
	t.Hotspots, t.resting = nil, link.Resting
	t.askProbes()
	return brought
}

// BulkSent reports whether nearly every page has been sent once or postponed by the policy; see pages.Table.BulkSent.
func (t *Table) BulkSent() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.pages.BulkSent()
}

// Progress returns the number of pages that the first copy has dealt with, and the most pages that remain to be sent.
func (t *Table) Progress() (copied, left int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.pages.Copied(), t.pages.Pages() - t.pages.Seen() + t.pages.Pending()
}

// Idle reports whether no page is queued or being written.
func (t *Table) Idle() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return !t.pages.Waits() && t.sending == 0
}

// ReleaseAll queues all pages whose transfer the policy has postponed. Call it when the guest is stopped.
func (t *Table) ReleaseAll() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pages.ReleaseAll()
	t.changed.Broadcast()
}

// ReleaseQuiet queues the postponed pages that the guest has stopped writing; see pages.Table.ReleaseQuiet.
func (t *Table) ReleaseQuiet() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pages.ReleaseQuiet()
	t.changed.Broadcast()
}

// carry sets the number of connections and the highest page encoding that the destination supports. keep is true if the
// connections cache the pages that they send. A page is then assigned to the connection that caches its previous
// content or an equal page, because only that connection can send it in a shorter form.
func (t *Table) carry(connections int, keep bool, last link.Kind) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.kinds, t.probes = last, make([][]int, connections)
	switch {
	case keep && last >= link.Same:
		t.pages.Carry(connections, func(at int) uint64 { return t.contentOf(at)[0] })
	case keep:
		t.pages.Carry(connections, nil)
	}
}

// take waits until there are pages for a connection to send, and fills the batch with them. ok is false if the table
// was closed. The caller must call put after it has written the batch.
func (t *Table) take(connection int, batch *batch) (ok bool, err error) {
	if !t.takePages(connection, batch) {
		return false, nil
	}
	return true, t.readOnSend(batch)
}

func (t *Table) takePages(connection int, batch *batch) (ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	batch.reset()
	for !t.closed {
		if t.takeSome(connection, batch) {
			return true
		}
		t.dry = t.dry || !t.pages.Waits() && t.sending == 0
		t.changed.Wait()
	}
	return false
}

// takeSome is like takePages, but does not wait. The caller must hold mu.
func (t *Table) takeSome(connection int, batch *batch) (ok bool) {
	batch.room = t.pages.BatchContents()
	for line, some := t.pages.Line(connection); some; line, some = t.pages.Line(connection) {
		t.fill(batch, line, connection)
		if len(batch.pages) > 0 {
			t.sending++
			t.leaving += batch.room
			return true
		} // otherwise none of the pages in that queue still needed to be sent
	}
	return false
}

// more adds further pages to a batch that has room again because its pages were replaced by deltas or references. It
// reports whether it added a page, and does not wait.
func (t *Table) more(connection int, batch *batch) (added bool, err error) {
	if batch.full() {
		return false, nil
	}
	before := len(batch.pages)
	t.morePages(connection, batch)
	return len(batch.pages) > before, t.readOnSend(batch)
}

func (t *Table) morePages(connection int, batch *batch) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if line, some := t.pages.Line(connection); some {
		t.fill(batch, line, connection)
	}
}

// fill moves pages from one send queue (line) into a batch. It then adds pages from the queue that all connections
// share, because the zero pages there need almost no room.
func (t *Table) fill(batch *batch, line pages.Line, connection int) {
	bare := t.memory != nil && !t.ahead && t.linkWaits()
	t.fillFrom(batch, line, bare)
	if !line.Anyones {
		t.fillFrom(batch, t.pages.Anyone(connection), bare)
	}
	t.changed.Broadcast() // wake the reader, which waits for room, and Drain, which waits for an empty queue
}

func (t *Table) fillFrom(batch *batch, line pages.Line, bare bool) {
	for len(batch.pages) < pages.BatchPages {
		out, ok := t.pages.Pop(line, batch.long+len(batch.contents) < batch.room)
		if !ok {
			return
		}
		block := t.blockOf(out.At)
		p := link.Page{
			Block:   uint8(block),
			Kind:    link.Zero,
			Index:   uint32(out.At - t.first[block]),
			Version: out.Version,
		}
		if !out.Content {
			batch.addZero(p, t.kinds)
			continue
		}
		t.taken++
		c, kept := t.leave(out)
		if p.Kind, p.Data = link.Whole, c[:]; out.Keep {
			p.Kind = link.Keep
		}
		if kept {
			batch.add(p, out.At, leaving{c, t.contentOf(out.At), bare || t.bulkCached()})
			continue
		}
		batch.unread = append(batch.unread, unread{len(batch.pages), len(batch.contents), out.At})
		batch.add(p, out.At, leaving{Page: c, bare: t.bulkCached()})
	}
}

// maxBulkCached is the number of pages whose contents are cached on their first transfer (256 MiB). A large guest never
// rewrites most of its pages during a move, and new memory for their contents costs as much CPU time as compressing
// them.
const maxBulkCached = 1 << 16

// bulkCached reports whether so many pages have been sent that only the hash of a further first transfer is cached.
func (t *Table) bulkCached() bool { return t.taken > maxBulkCached }

// leave removes a page's buffer from the table and returns it for sending. If the page has no buffered content, leave
// returns an empty buffer and false, and the caller must read the content from guest memory.
func (t *Table) leave(out pages.Out) (c *memory.Page, kept bool) {
	c = t.data[out.At]
	if c == nil {
		return t.pool.Get(), false
	}
	if t.memory != nil {
		t.pages.Sent(out.At, out.Version, t.pages.Newest(out.At))
	}
	delete(t.data, out.At)
	t.stored--
	return c, true
}

// put frees the buffers of a batch that has been written, and reports whether more pages are waiting.
func (t *Table) put(batch *batch) (more bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range batch.contents {
		t.pool.Put(c.Page)
	}
	for _, c := range batch.spare {
		t.pool.Put(c)
	}
	batch.shares(t.pages.Learn)
	t.sending--
	t.leaving -= batch.room
	if !t.resting { // short bursts do not show where the bottleneck is
		t.link.add(batch.behind, time.Now())
	}
	t.changed.Broadcast()
	return t.pages.Waits()
}

// Drain waits until no page is queued or being written. It returns false if the table was closed.
func (t *Table) Drain() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for (t.pages.Queued() > 0 || t.sending > 0) && !t.closed {
		t.changed.Wait()
	}
	return !t.closed
}

// Close closes the table and wakes all goroutines that wait on it.
func (t *Table) Close() {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.changed.Broadcast()
}

// RanDry reports whether the senders have been idle since the last call, in which case the link was not saturated.
func (t *Table) RanDry() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	dry := t.dry || !t.pages.Waits()
	t.dry = !t.pages.Waits() // sleeping senders do not set it again
	return dry
}

// Digest returns the digest of the content that the source's stream delivered last for each page.
func (t *Table) Digest() digest.Sum {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.sum
}
