package raftlog

import (
	"sync"

	"bumpless/ha/replicated"
)

// Update is one notification to a subscriber. Exactly one field is set.
type Update struct {
	// Log is set when this host joins, recovers or gives up a Raft log. It precedes the states of that log.
	Log   *replicated.Lineage
	State *replicated.State
	// Leader is set when this host gains or loses the leadership.
	Leader *Leadership
}

// Leadership describes whether this host is the leader. A subscriber receives all states of earlier leaders before it
// receives a Leadership with Leads set.
type Leadership struct {
	Leads bool
	Term  uint64 // the Raft term, or 0 if Leads is false
}

// hub distributes updates to subscribers. If a subscriber is slow, newer states replace the undelivered ones. A loss of
// leadership is always delivered, even if a gain follows it.
type hub struct {
	mu      sync.Mutex
	closed  bool
	lineage replicated.Lineage
	last    replicated.State
	leads   Leadership
	subs    map[*mailbox]bool
}

// mailbox queues the updates for one subscriber. Newer updates replace undelivered ones, so the queue holds at most one
// loss of leadership, one gain of leadership,
// one cluster state before and after each, and the rare changes of the log.
type mailbox struct {
	pending []Update
	wake    chan struct{}
	gone    chan struct{}
	out     chan Update
}

func newHub() *hub { return &hub{subs: map[*mailbox]bool{}, last: replicated.NewState()} }

// Subscribe returns a channel that delivers the current log, state and leadership, and then every change. Both
// cancel and Log.Close close the channel.
func (l *Log) Subscribe() (updates <-chan Update, cancel func()) { return l.hub.subscribe() }

func (h *hub) subscribe() (<-chan Update, func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	last, leads := h.last, h.leads
	m := &mailbox{
		wake:    make(chan struct{}, 1),
		gone:    make(chan struct{}),
		out:     make(chan Update),
		pending: []Update{{State: &last}, {Leader: &leads}},
	}
	if lineage := h.lineage; lineage.ID != "" {
		m.pending = append([]Update{{Log: &lineage}}, m.pending...)
	}
	if h.closed {
		close(m.out)
		return m.out, func() {}
	}
	h.subs[m] = true
	m.wake <- struct{}{}
	go h.pump(m)
	return m.out, sync.OnceFunc(func() { h.drop(m) })
}

func (h *hub) newest() replicated.State {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.last
}

func (h *hub) drop(m *mailbox) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.subs[m] {
		delete(h.subs, m)
		close(m.gone)
	}
}

func (h *hub) pump(m *mailbox) {
	defer close(m.out)
	for {
		select {
		case <-m.gone:
			return
		case <-m.wake:
		}
		for u, ok := h.next(m); ok; u, ok = h.next(m) {
			select {
			case <-m.gone:
				return
			case m.out <- u:
			}
		}
	}
}

func (h *hub) next(m *mailbox) (Update, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(m.pending) == 0 {
		return Update{}, false
	}
	u := m.pending[0]
	m.pending = m.pending[1:]
	return u, true
}

func (h *hub) state(s replicated.State) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !s.Supersedes(h.last) {
		return // skip the state, because a restarted Raft instance is replaying older entries
	}
	h.last = s
	for m := range h.subs {
		if n := len(m.pending); n > 0 && m.pending[n-1].State != nil {
			m.pending[n-1] = Update{State: &s}
		} else {
			m.pending = append(m.pending, Update{State: &s})
		}
		m.poke()
	}
}

func (h *hub) log(lineage replicated.Lineage) {
	h.mu.Lock()
	defer h.mu.Unlock()
	known := lineage.ID == h.lineage.ID
	if h.lineage = lineage; known {
		return
	}
	for m := range h.subs {
		m.pending = append(m.pending, Update{Log: &lineage})
		m.poke()
	}
}

func (h *hub) leader(leads Leadership) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.leads = leads
	for m := range h.subs {
		if !leads.Leads {
			m.forgetLeadership()
		}
		m.pending = append(m.pending, Update{Leader: &leads})
		m.poke()
	}
}

// forgetLeadership drops the leadership changes that the subscriber has not received yet. The caller is about to queue
// a loss of leadership, which supersedes them.
func (m *mailbox) forgetLeadership() {
	var logs, states []Update
	for _, u := range m.pending {
		if u.Log != nil {
			logs = append(logs, u)
		} else if u.State != nil {
			states = []Update{u} // only the newest state matters
		}
	}
	m.pending = append(logs, states...)
}

func (m *mailbox) poke() {
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

func (h *hub) close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.closed = true
	for m := range h.subs {
		delete(h.subs, m)
		close(m.gone)
	}
}
