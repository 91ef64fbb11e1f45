package agent

import "time"

// table holds one T for each guest, host or move. A name without an entry has the zero T. The zero table is empty.
type table[T any] map[string]*T

// get returns a copy of the named entry. It does not modify the table, so any goroutine may call it on a shared Agent.
func (t table[T]) get(name string) (entry T) {
	if p := t[name]; p != nil {
		return *p
	}
	return entry
}

// edit returns the named entry, which it creates if necessary. Only a step may call it.
func (t *table[T]) edit(name string) *T {
	if *t == nil {
		*t = table[T]{}
	}
	if (*t)[name] == nil {
		(*t)[name] = new(T)
	}
	return (*t)[name]
}

// clone copies each entry. What an entry points to is shared, and must never be modified in place.
func (t table[T]) clone() table[T] {
	c := make(table[T], len(t))
	for name, p := range t {
		c[name] = new(*p)
	}
	return c
}

// moment is a time on this host's monotonic clock. The zero value means never.
type moment struct {
	at  time.Duration
	set bool
}

func momentAt(at time.Duration) moment { return moment{at, true} }

// begin sets m to now unless it is set, and returns its time.
func (m *moment) begin(now time.Duration) time.Duration {
	if !m.set {
		*m = momentAt(now)
	}
	return m.at
}

// notBefore reports whether m is set, and is t or later.
func (m moment) notBefore(t time.Duration) bool { return m.set && m.at >= t }
