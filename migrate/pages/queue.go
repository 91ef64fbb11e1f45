package pages

// queue is the FIFO of pages that wait to be sent. Each connection caches the contents that it has sent, so pages are
// assigned to connections. A modified page waits for the connection that sent it before, which can send just the
// difference. A page that has never been sent waits for the connection that sends equal pages, which can send just a
// reference to one of them.
type queue struct {
	anyone []uint32
	own    [][]uint32 // one list for each connection; empty if the connections cache no sent pages
	length int
}

// stealFrom is the number of pages waiting for one connection at which an idle connection starts to send them instead,
// so that a slow LAN does not delay them. Such a page is sent in full, not as a difference, because its previous
// content is in the other connection's cache.
const stealFrom = 64

func (q *queue) add(at int) {
	q.anyone = append(q.anyone, uint32(at))
	q.length++
}

// addFor queues a page for one particular connection.
func (q *queue) addFor(connection, at int) {
	q.own[connection] = append(q.own[connection], uint32(at))
	q.length++
}

// of returns the number of queued pages that are assigned to the connection or that any connection may send.
func (q *queue) of(connection int) int {
	n := len(q.anyone)
	if connection < len(q.own) {
		n += len(q.own[connection])
	}
	return n
}

// all returns the queued pages of all connections.
func (q *queue) all() (list []int) {
	for _, line := range append([][]uint32{q.anyone}, q.own...) {
		for _, at := range line {
			list = append(list, int(at))
		}
	}
	return list
}

// Line is a list of queued pages from which one connection's sender takes pages.
type Line struct {
	list       *[]uint32
	connection int
	Stolen     bool // the line belongs to another connection
	Anyones    bool
}

// Carry sets the number of connections, each of which caches the pages that it sends. From then on, a page that is sent
// again waits for the connection that caches its previous content. likes is optional and must return the same value for
// pages with equal content. It is used to assign equal pages to the same connection when they are first sent.
func (t *Table[Tag]) Carry(connections int, likes func(at int) uint64) {
	t.queue.own, t.likes = make([][]uint32, connections), likes
	t.idle.own = make([]idleLine, connections)
}

// Line returns the list of queued pages from which the connection should send next, or false if there is nothing to
// send.
func (t *Table[Tag]) Line(connection int) (l Line, some bool) {
	q := &t.queue
	t.refill(connection)
	if connection < len(q.own) && len(q.own[connection]) > 0 {
		return Line{list: &q.own[connection], connection: connection}, true
	}
	if len(q.anyone) > 0 {
		return t.Anyone(connection), true
	}
	for i := range q.own {
		if len(q.own[i]) >= stealFrom {
			return Line{list: &q.own[i], connection: connection, Stolen: true}, true
		}
	}
	return Line{}, false
}

// Anyone returns the list of queued pages that any connection may send.
func (t *Table[Tag]) Anyone(connection int) Line {
	return Line{list: &t.queue.anyone, connection: connection, Anyones: true}
}

// Out describes a page that has been taken from the queue to be sent.
type Out struct {
	At      int
	Version uint32 // how many times the page has been sent, including this time
	Content bool   // false for a zero page
	Keep    bool   // the connection must cache the content
}

// Pop takes the next page from a list of queued pages. room is false if the caller's batch is full, in which case Pop
// takes only a zero page. ok is false if no page was taken.
func (t *Table[Tag]) Pop(l Line, room bool) (out Out, ok bool) {
	for len(*l.list) > 0 {
		at := int((*l.list)[0])
		e := &t.entries[at]
		if e.has(hasContent) && !room {
			break
		}
		*l.list = (*l.list)[1:]
		t.queue.length--
		if e.state == queued {
			return t.leave(at, l), true
		} // otherwise skip the entry, because the page no longer waits in the queue
	}
	return Out{}, false
}

// leave marks a page as sent and returns its description.
func (t *Table[Tag]) leave(at int, l Line) Out {
	e := &t.entries[at]
	e.state = idle
	t.countSteady(e.history)
	t.clearBulk(e)
	e.version++
	e.sent = e.newest
	e.set(beingRead, t.ahead && e.has(hasContent))
	out := Out{At: at, Version: e.version, Content: e.has(hasContent)}
	if !e.has(hasContent) {
		return out
	}
	t.keep(e, false)
	if len(t.queue.own) > 0 && !(l.Stolen && e.has(isCarried)) {
		out.Keep, e.carrier = true, uint8(l.connection)
		e.set(isCarried, true)
	}
	return out
}
