package pages

// queue is the FIFO of pages that wait for the senders. If a connection has cached a page's previous content, the page
// waits for that connection, so that it can be sent as a delta. A page that has not been sent before waits for the
// connection that carries equal contents, so that it can be sent as a reference.
type queue struct {
	anyone []int
	own    [][]int // one line for each connection; empty if deltas are disabled
	length int
}

// stealFrom is the length of a connection's line at which an idle sender starts taking pages from it, so that a slow
// LAN does not delay them. A stolen page is sent in full, because its previous content is in the other connection's
// cache.
const stealFrom = 64

func (q *queue) add(at int) {
	q.anyone = append(q.anyone, at)
	q.length++
}

// addFor appends a page to the line of one connection.
func (q *queue) addFor(connection, at int) {
	q.own[connection] = append(q.own[connection], at)
	q.length++
}

// of returns the number of pages in the connection's own line and the shared line.
func (q *queue) of(connection int) int {
	n := len(q.anyone)
	if connection < len(q.own) {
		n += len(q.own[connection])
	}
	return n
}

// all returns the pages of all lines.
func (q *queue) all() (list []int) {
	list = append(list, q.anyone...)
	for _, own := range q.own {
		list = append(list, own...)
	}
	return list
}

// Line is a list of queued pages from which one connection's sender takes pages.
type Line struct {
	list       *[]int
	connection int
	Stolen     bool // the line belongs to another connection
	Anyones    bool
}

// Carry sets the number of connections that cache the contents that they send. From then on, a page waits for the
// connection that has its previous content. likes is optional and returns the same value for pages with equal newest
// contents. It selects the connection for a page that has not been sent yet.
func (t *Table[Tag]) Carry(connections int, likes func(at int) uint64) {
	t.queue.own, t.likes = make([][]int, connections), likes
	t.idle.own = make([]idleLine, connections)
}

// Line returns the line from which the connection's sender should take pages next, or false if there is no work.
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

// Anyone returns the shared line, whose pages any connection may take.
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

// Pop takes the next page from a line. If room is false, it takes only a zero page. ok is false if no page was taken.
func (t *Table[Tag]) Pop(l Line, room bool) (out Out, ok bool) {
	for len(*l.list) > 0 {
		at := (*l.list)[0]
		e := &t.entries[at]
		if e.content && !room {
			break
		}
		*l.list = (*l.list)[1:]
		t.queue.length--
		if e.state == queued {
			return t.leave(at, l), true
		} // otherwise the page was dropped while queued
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
	e.sent, e.reading = e.newest, t.ahead && e.content
	out := Out{At: at, Version: e.version, Content: e.content}
	if !e.content {
		return out
	}
	t.keep(e, false)
	if len(t.queue.own) > 0 && !(l.Stolen && e.carried) {
		out.Keep, e.carrier, e.carried = true, uint8(l.connection), true
	}
	return out
}
