package trail

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/host/diskspace"
)

const (
	// maxPendingBytes bounds the entries that wait for the disk. Beyond it the oldest are dropped, which leaves a gap
	// in the numbers.
	maxPendingBytes = 8 << 20
	// tickInterval is the interval at which counts are written, and a failed write is repeated.
	tickInterval = 5 * time.Second
)

// Trail is the audit trail of one host. It is safe for concurrent use, but only one process may open a directory.
type Trail struct {
	host    string
	files   files
	ring    bool          // see OpenRing
	wake    chan struct{} // wakes Run
	reading chan struct{} // held while files are searched or deleted

	mu           sync.Mutex
	limiter      limiter
	refusals     map[Category]uint64
	loaded       bool // the end of the chain on disk is known
	last, stored Head // the newest entry, and the newest entry on disk
	pending      []Line
	pendingBytes int
	bytes        int64
	err          error         // of the last attempt to write
	changed      chan struct{} // closed after each new entry and each attempt to write
}

// Open returns the trail in dir, which may use capacity bytes. It does not fail: Status reports a directory that cannot
// be used, and Run keeps trying.
func Open(dir, host string, capacity int64) *Trail {
	t := &Trail{
		host: host, files: files{dir: dir, capacity: capacity, free: diskspace.Free}, limiter: newLimiter(),
		refusals: map[Category]uint64{},
		wake:     make(chan struct{}, 1), reading: make(chan struct{}, 1), changed: make(chan struct{}),
	}
	t.err = t.load()
	return t
}

// OpenRing is like Open, but the trail deletes its oldest entries, whatever their age, while it uses more than half of
// its capacity. It is for events that must each have an entry, however fast they come.
func OpenRing(dir, host string, capacity int64) *Trail {
	t := Open(dir, host, capacity)
	t.ring = true
	return t
}

// load continues the chain on disk. It renumbers the entries that were added while the disk was unreadable.
func (t *Trail) load() error {
	head, size, err := t.files.open()
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	early := t.pending
	t.loaded, t.last, t.stored, t.bytes, t.pending, t.pendingBytes = true, head, head, size, nil, 0
	for _, l := range early {
		t.push(l.Entry)
	}
	return nil
}

// Add enters an event that happens now. It reports whether the event got its own entry, as opposed to being counted.
func (t *Trail) Add(e Entry, s Source) (written bool) {
	now := time.Now()
	e.Host, e.TimeMs = t.host, now.UnixMilli()
	parts := e.bounded()
	t.mu.Lock()
	defer t.mu.Unlock()
	if e.Result == Refused {
		t.refusals[e.Category] += uint64(max(e.Count, 1))
	}
	for _, part := range parts {
		if part, ok := t.limiter.admit(part, s, t.nearlyFull(), now); ok {
			t.push(part)
			written = true
		}
	}
	return written
}

// Refusals returns the number of refused events that Add has received since Open, by category.
func (t *Trail) Refusals() map[Category]uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.refusals)
}

// Import enters e with its own time and without an allowance, and returns its number. It is for a ring, and for the
// entries of another trail of this machine, which has applied the limits already.
func (t *Trail) Import(e Entry) uint64 {
	e.Host = t.host
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, part := range e.bounded() {
		t.push(part)
	}
	return t.last.Number
}

// push numbers e and queues it for the disk. t.mu must be held.
func (t *Trail) push(e Entry) {
	l := seal(e, t.last)
	t.last, t.pending, t.pendingBytes = l.head(), append(t.pending, l), t.pendingBytes+len(l.Text)
	for t.pendingBytes > maxPendingBytes {
		t.dropOldest()
	}
	t.notify()
	if t.err == nil { // otherwise Run tries again at its next tick
		select {
		case t.wake <- struct{}{}:
		default:
		}
	}
}

func (t *Trail) dropOldest() {
	t.pendingBytes -= len(t.pending[0].Text)
	t.pending[0] = Line{}
	t.pending = t.pending[1:]
}

func (t *Trail) notify() {
	close(t.changed)
	t.changed = make(chan struct{})
}

func (t *Trail) nearlyFull() bool { return t.bytes > t.files.capacity/100*WarnPercent }

// Run writes the entries to disk until ctx ends. It then writes the remaining entries and counts.
func (t *Trail) Run(ctx context.Context) {
	tick := time.NewTicker(tickInterval)
	defer tick.Stop()
	for ctx.Err() == nil {
		select {
		case <-t.wake:
		case <-tick.C:
			t.endCounts(false)
			t.expire()
		case <-ctx.Done():
		}
		t.store()
		t.trimRing()
	}
	t.endCounts(true)
	t.store()
	t.trimRing()
}

// trimRing deletes the files that a ring has no room for. One batch of entries can fill several files.
func (t *Trail) trimRing() {
	for t.ring {
		size := t.Status().Bytes
		if t.expire(); t.Status().Bytes >= size {
			return
		}
	}
}

func (t *Trail) endCounts(all bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.limiter.expire(time.Now(), all) {
		t.push(e)
	}
}

// store writes the pending entries. It does not hold t.mu while it uses the disk.
func (t *Trail) store() {
	var err error
	if !t.loaded { // only this goroutine changes the field
		err = t.load()
	}
	t.mu.Lock()
	batch, stored, size := slices.Clone(t.pending), t.stored, t.bytes
	t.mu.Unlock()
	if err == nil && len(batch) > 0 {
		var n int
		if n, size, err = t.files.append(batch); n > 0 {
			stored = batch[n-1].head()
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for len(t.pending) > 0 && t.pending[0].Number <= stored.Number {
		t.dropOldest()
	}
	t.stored, t.bytes, t.err = stored, size, err
	t.notify()
}

// Flush waits until the entries that were added before are on disk. It returns early if the disk fails or ctx ends.
func (t *Trail) Flush(ctx context.Context) {
	s := t.Status()
	for last := s.Last.Number; s.Stored.Number < last && s.Err == nil; s = t.Status() {
		select {
		case <-s.Changed:
		case <-ctx.Done():
			return
		}
	}
}

// Status is the condition of a Trail.
type Status struct {
	// Last is the newest entry, and Stored the newest entry on disk.
	Last, Stored    Head
	Bytes, Capacity int64
	NearlyFull      bool
	// Err is the reason why entries cannot be written.
	Err error
	// Flooded lists the names of the sources that were beyond their allowance in the last minute.
	Flooded []string
	// Changed is closed when Last, Stored or Err may have changed.
	Changed <-chan struct{}
}

// Status returns the current condition. It does not use the disk.
func (t *Trail) Status() Status {
	t.mu.Lock()
	defer t.mu.Unlock()
	return Status{
		Last: t.last, Stored: t.stored, Bytes: t.bytes, Capacity: t.files.capacity, NearlyFull: t.nearlyFull(),
		Err: t.err, Flooded: slices.Sorted(maps.Keys(t.limiter.flooded)), Changed: t.changed,
	}
}

// Host returns the name of the trail's host.
func (t *Trail) Host() string { return t.host }
