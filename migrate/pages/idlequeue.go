package pages

import (
	"math/bits"
	"time"

	"bumpless/migrate/policy"
)

// idleQueue holds postponed pages that the policy allows to be sent when the link has nothing else to do
// (policy.Traits.QuietestFirst). Like the main queue, it has one list for each connection and one shared list.
type idleQueue struct {
	anyone idleLine
	own    []idleLine // one for each connection
}

// idleLine is a list of pages to send when the link is idle. The pages that are expected to stay unchanged for longest
// come first.
type idleLine struct {
	sorted   []idlePage // sorted[next:] has not been queued yet
	next     int
	unsorted []idlePage
}

type idlePage struct {
	at   uint32
	rank rank
}

// rank is a logarithmic bucket for the expected time until a page's next write; 0 is the longest time. There are 16
// ranks per doubling, from 1 ms to 65 s. Buckets are used because an exact sort of a large guest's pages would take as
// long as a complete scan for modified pages.
type rank uint8

const (
	ranks         = 256
	rankBits      = 4 // 2^rankBits ranks per doubling
	mostDoublings = ranks>>rankBits - 1
)

func rankOf(quiet time.Duration) rank {
	ms := uint64(max(quiet.Milliseconds(), 1))
	doublings := bits.Len64(ms) - 1
	if doublings > mostDoublings {
		return 0
	}
	within := ms << rankBits >> doublings & (1<<rankBits - 1)
	return rank(ranks - 1 - (uint64(doublings)<<rankBits | within))
}

// clear removes all pages from the line.
func (l *idleLine) clear() { l.unsorted, l.sorted, l.next = l.unsorted[:0], l.sorted[:0], 0 }

func (l *idleLine) add(at int, quiet time.Duration) {
	l.unsorted = append(l.unsorted, idlePage{uint32(at), rankOf(quiet)})
}

// sort sorts the added pages by rank with a stable counting sort.
func (l *idleLine) sort() {
	var place [ranks + 1]int
	for _, p := range l.unsorted {
		place[int(p.rank)+1]++
	}
	for r := 1; r < len(place); r++ {
		place[r] += place[r-1]
	}
	if cap(l.sorted) < len(l.unsorted) {
		l.sorted = make([]idlePage, len(l.unsorted), cap(l.unsorted))
	}
	l.sorted = l.sorted[:len(l.unsorted)]
	for _, p := range l.unsorted {
		l.sorted[place[p.rank]] = p
		place[p.rank]++
	}
}

func (l *idleLine) len() int { return len(l.sorted) - l.next }

// before reports whether the first page of l should be sent before the first page of other.
func (l *idleLine) before(other *idleLine) bool {
	return l.len() > 0 && (other.len() == 0 || l.sorted[l.next].rank < other.sorted[other.next].rank)
}

func (s *idleQueue) lines() (all []*idleLine) {
	all = append(all, &s.anyone)
	for i := range s.own {
		all = append(all, &s.own[i])
	}
	return all
}

func (s *idleQueue) clear() {
	for _, l := range s.lines() {
		l.clear()
	}
}

func (s *idleQueue) sort() {
	for _, l := range s.lines() {
		l.sort()
	}
}

// some reports whether the idle queue contains any page.
func (s *idleQueue) some() bool {
	for i := range s.own {
		if s.own[i].len() > 0 {
			return true
		}
	}
	return s.anyone.len() > 0
}

// of returns the list from which the connection should take its next page: its own list or the shared one.
func (s *idleQueue) of(connection int) *idleLine {
	if connection < len(s.own) && s.own[connection].before(&s.anyone) {
		return &s.own[connection]
	}
	return &s.anyone
}

// release queues a page whose transfer the policy had postponed. If the policy has the trait QuietestFirst, the page
// goes to the idle queue and is sent only when the link has nothing else to do.
func (t *Table[Tag]) release(at int, now time.Duration) {
	if !t.traits.QuietestFirst {
		t.enqueue(at)
		return
	}
	l := &t.idle.anyone
	if connection, is := t.connectionOf(at); is {
		l = &t.idle.own[connection]
	}
	l.add(at, policy.UntilWrite(t.entries[at].history, now))
}

// refill moves pages from the idle queue to the main queue if the connection has nothing else to send. It prefers pages
// assigned to this connection or to none. It takes another connection's pages only if that connection has many waiting.
func (t *Table[Tag]) refill(connection int) {
	if t.queue.of(connection) > 0 {
		return
	}
	for t.queue.of(connection) < BatchContents && t.refillOne(t.idle.of(connection)) {
	}
	if t.queue.of(connection) > 0 {
		return
	}
	for i := range t.idle.own {
		for l := &t.idle.own[i]; l.len()+len(t.queue.own[i]) >= stealFrom && len(t.queue.own[i]) < stealFrom; {
			t.refillOne(l)
		}
	}
}

// refillOne removes the first page from l and queues it for sending, unless the page is no longer postponed or the
// guest has written it again in the current pass over memory. It returns false if l is empty.
func (t *Table[Tag]) refillOne(l *idleLine) bool {
	if l.len() == 0 {
		return false
	}
	at := int(l.sorted[l.next].at)
	l.next++
	if e := &t.entries[at]; e.state == held && e.history.LastPass < t.pass {
		t.enqueue(at)
	}
	return true
}

// Waits reports whether a sender has work, which means that a page is in the main queue or in the idle queue.
func (t *Table[Tag]) Waits() bool { return t.queue.length > 0 || t.idle.some() }
