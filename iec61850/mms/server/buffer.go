package server

import (
	"slices"
	"time"

	"bumpless/iec61850/data"
	"bumpless/iec61850/mms"
	"bumpless/iec61850/model"
)

const (
	// maxBuffer limits the entries of one block, in bytes. The newest entry is always kept.
	maxBuffer = 64 << 10
	// entryOverhead and itemOverhead are the bytes that an entry and an item count in addition to the values.
	entryOverhead, itemOverhead = 64, 32
	// minIntegrityPeriod limits the work that a client can cause with one write.
	minIntegrityPeriod = 100 * time.Millisecond
)

// item is the value of one member of a data set.
type item struct {
	member int // its index
	reason model.Trigger
	value  []byte // encoded; blocks share it
}

// stamp identifies an entry.
type stamp struct {
	id   uint64
	time time.Time
}

// entry is the content of one report.
type entry struct {
	stamp
	items []item // sorted by member
}

func (e entry) size() int {
	size := entryOverhead
	for _, it := range e.items {
		size += itemOverhead + len(it.value)
	}
	return size
}

// buffer holds the entries of a block. A buffered block also keeps the entries that it has sent, because only the
// client knows which of them have arrived.
type buffer struct {
	pending                  []item // changes that wait for the end of BufTm
	pendingTimer, cycleTimer *time.Timer

	entries                 []entry // oldest first
	size                    int     // of the entries
	next                    int     // the index of the next entry to send
	newest, sent, discarded stamp   // the latest entry that was added, sent and discarded
	resynchronised          bool    // the owner has set next by writing EntryID
	overflow                bool    // entries before next were discarded without being sent
	sequence                uint64  // of the next report
}

// collecting reports whether the block records changes.
func (b *block) collecting() bool { return b.members != nil && (b.Buffered || b.enabled) }

// items returns the present values of the members for which there is a reason.
func (s *Server) items(members []model.Ref, reason func(model.Ref) model.Trigger) (items []item) {
	for i, ref := range members {
		if why := reason(ref); why != 0 {
			items = append(items, item{i, why, mms.AppendValue(nil, s.model.Lookup(ref).Value())})
		}
	}
	return items
}

func (b *block) all(reason model.Trigger) []item {
	return b.server.items(b.members, func(model.Ref) model.Trigger { return reason })
}

func hasMember(items []item, member int) bool {
	return slices.ContainsFunc(items, func(it item) bool { return it.member == member })
}

// merge returns the newer items, and the older items of all other members.
func merge(older, newer []item) []item {
	all := slices.Concat(newer, older)
	slices.SortStableFunc(all, func(a, b item) int { return a.member - b.member })
	return slices.Clone(slices.CompactFunc(all, func(a, b item) bool { return a.member == b.member }))
}

// changed records the changes of one update.
func (b *block) changed(changes []item) {
	var items []item
	for _, it := range changes {
		if it.reason &= b.Triggers; it.reason != 0 {
			items = append(items, it)
		}
	}
	// A second change of a member ends BufTm, so that the first value is not lost.
	if slices.ContainsFunc(items, func(it item) bool { return hasMember(b.pending, it.member) }) {
		b.flush()
	}
	if items == nil {
		return
	}
	if b.pending = merge(b.pending, items); b.BufferTime == 0 {
		b.flush()
	} else if b.pendingTimer == nil {
		b.after(&b.pendingTimer, b.BufferTime, b.flush)
	}
}

// after stores a timer in *slot. The timer calls f with the server's lock held, unless stop was called for the slot.
func (b *block) after(slot **time.Timer, d time.Duration, f func()) {
	var timer *time.Timer
	timer = time.AfterFunc(d, func() {
		b.server.mu.Lock()
		defer b.server.mu.Unlock()
		if *slot == timer {
			f()
		}
	})
	*slot = timer
}

func stop(slot **time.Timer) {
	if *slot != nil {
		(*slot).Stop()
		*slot = nil
	}
}

func (b *block) stopTimers() {
	stop(&b.pendingTimer)
	stop(&b.cycleTimer)
}

// flush turns the pending changes into an entry.
func (b *block) flush() {
	if stop(&b.pendingTimer); b.pending != nil {
		b.add(b.pending)
		b.pending = nil
	}
}

// snapshot adds an entry with all members. Earlier changes precede it.
func (b *block) snapshot(reason model.Trigger) {
	b.flush()
	b.add(b.all(reason))
}

// interrogate starts the general interrogation that the current request has asked for, if any.
func (b *block) interrogate() {
	if b.interrogation && b.enabled && b.Triggers&model.Interrogation != 0 {
		b.snapshot(model.Interrogation)
	}
	b.interrogation = false
}

func (b *block) startIntegrityPeriod() {
	if b.collecting() && b.Triggers&model.Integrity != 0 && b.IntegrityPeriod > 0 {
		b.after(&b.cycleTimer, max(b.IntegrityPeriod, minIntegrityPeriod), func() {
			b.snapshot(model.Integrity)
			b.startIntegrityPeriod()
		})
	}
}

// purge discards all entries and restarts the integrity period.
func (b *block) purge() {
	b.stopTimers()
	b.buffer = buffer{sequence: b.sequence}
	b.startIntegrityPeriod()
}

func (b *block) add(items []item) {
	b.server.entryID++
	b.newest = stamp{b.server.entryID, time.Now()}
	e := entry{b.newest, items}
	b.entries, b.size = append(b.entries, e), b.size+e.size()
	for b.size > maxBuffer && len(b.entries) > 1 {
		lost := b.next == 0
		oldest := b.removeOldest()
		b.discarded, b.overflow = oldest.stamp, b.overflow || lost
		if lost && !b.Buffered {
			// An unbuffered report cannot flag a loss. The client sees a gap in SqNum, and still gets the latest value
			// of each member.
			first := &b.entries[0]
			b.size -= first.size()
			first.items = merge(oldest.items, first.items)
			b.size += first.size()
			b.sequence++
		}
	}
	if b.enabled {
		b.owner.notify()
	}
}

func (b *block) removeOldest() entry {
	e := b.entries[0]
	b.entries[0] = entry{}
	b.entries, b.size, b.next = b.entries[1:], b.size-e.size(), max(0, b.next-1)
	return e
}

// rewind makes the oldest entry the next to be sent.
func (b *block) rewind() { b.next, b.sent, b.overflow = 0, stamp{}, b.discarded.id != 0 }

// resynchronise makes the entry that follows id the next to be sent. The id 0 stands for the start of the buffer.
func (b *block) resynchronise(id uint64) mms.AccessError {
	i := slices.IndexFunc(b.entries, func(e entry) bool { return e.id == id })
	switch {
	case id == 0:
		b.rewind()
	case i >= 0:
		b.next, b.sent, b.overflow = i+1, b.entries[i].stamp, false
	case id == b.discarded.id:
		b.next, b.sent, b.overflow = 0, b.discarded, false
	default:
		return mms.ValueInvalid
	}
	b.resynchronised = true
	return mms.Success
}

func (b *block) sequenceBits() int {
	if b.Buffered {
		return 16
	}
	return 8
}

func (b *block) sequenceNumber() data.Value {
	return data.NewUint(b.sequence % (1 << b.sequenceBits()))
}

// nextReport returns the PDUs of the next report for the owner, or nil.
func (b *block) nextReport() [][]byte {
	if b.next == len(b.entries) {
		return nil
	}
	e := b.entries[b.next]
	pdus := b.encode(e, b.owner.maxPDU)
	b.next, b.sent, b.overflow, b.sequence = b.next+1, e.stamp, false, b.sequence+1
	if !b.Buffered {
		b.removeOldest()
	}
	return pdus
}
