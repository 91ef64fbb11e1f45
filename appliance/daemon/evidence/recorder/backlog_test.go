package recorder

import (
	"slices"
	"testing"
)

// After a rolling update, the leader's daemon may be younger than an event.
func TestOneHostWritesTheRecordOfAnEventThatTheLeaderDoesNotKnow(t *testing.T) {
	const key = "move g-1"
	for _, c := range []struct {
		name, leader  string
		know, writing []string
		want          []string // the hosts that take the event over
	}{
		{"the leader knows it", "host-b", []string{"host-a", "host-b", "witness"}, nil, nil},
		{"the leader has restarted", "host-a", []string{"host-b", "witness"}, nil, []string{"host-b"}},
		{"both servers have restarted", "host-b", []string{"witness"}, nil, []string{"witness"}},
		{"a former leader is writing", "host-a", []string{"host-b"}, []string{"witness"}, nil},
		{"there is no leader", "", []string{"host-b"}, nil, nil},
	} {
		h := newHosts(t)
		for name, r := range h.all {
			r.Leader = func() string { return c.leader }
			r.backlog.mu.Lock()
			if r.backlog.writing = map[string]bool{key: slices.Contains(c.writing, name)}; slices.Contains(c.know, name) {
				r.backlog.waiting = []event{{key: key}}
			}
			r.backlog.mu.Unlock()
		}
		var got []string
		for _, name := range c.know {
			if r := h.all[name]; len(r.orphans(t.Context(), r.backlog.endedBefore(0))) > 0 {
				got = append(got, name)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %v take the event over; want %v", c.name, got, c.want)
		}
	}
}
