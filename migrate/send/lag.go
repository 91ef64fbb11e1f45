package send

import (
	"encoding/binary"
	"fmt"
	"sync"
	"time"

	"bumpless/migrate/link"
)

// lag measures how long a page that is sent now takes to reach the destination's QEMU. Part of that time is spent in
// the link's queues. The rest is invisible at the socket, because a slow destination acknowledges pages before its QEMU
// reads them. A guest that is stopped at that moment would have to wait for all those pages.
//
// Each connection sends a PING after its pages. The destination sends the PONG once it has written them to QEMU.
type lag struct {
	mu      sync.Mutex
	waiting []time.Time     // when the unanswered PING was sent; zero if there is none
	last    []time.Duration // time from the last answered PING to its PONG
	asked   []time.Time     // when the last answered PING was sent
	answers []chan struct{}
}

// The time from a PONG to the next PING, during a move and during a standby.
const (
	pingInterval    = 10 * time.Millisecond
	standbyInterval = 500 * time.Millisecond
)

// MeasureLag enables measuring how long sent pages take to reach the destination's QEMU. Call it only if the
// destination answers PING frames.
func (s *Sender) MeasureLag() { s.lag = newLag(len(s.conns)) }

// Ping starts sending PINGs on each connection until stop is closed. A standby passes the channel moves, and its PINGs
// are rare until that is closed. Ping does nothing unless MeasureLag was called.
func (s *Sender) Ping(moves, stop <-chan struct{}) {
	if s.lag != nil {
		for i, o := range s.conns {
			go s.lag.run(i, o, moves, stop)
		}
	}
}

// Pong processes the destination's answer to a PING frame. body is the answer's payload, and now is its arrival time.
func (s *Sender) Pong(body []byte, now time.Time) error { return s.lag.pong(body, now) }

// AnsweredSince reports whether the destination has confirmed, on every connection, all data sent before at. It returns
// true if the destination does not support PING.
func (s *Sender) AnsweredSince(at time.Time) bool { return s.lag.answeredSince(at) }

// Lag returns how long a page that is sent now takes to reach the destination's QEMU. It returns 0 if the destination
// does not support PING.
func (s *Sender) Lag(now time.Time) time.Duration { return s.lag.now(now) }

func newLag(connections int) *lag {
	l := &lag{
		waiting: make([]time.Time, connections),
		last:    make([]time.Duration, connections),
		asked:   make([]time.Time, connections),
	}
	for range connections {
		l.answers = append(l.answers, make(chan struct{}, 1))
	}
	return l
}

// run sends PINGs on one connection until stop is closed. It leaves error reporting to the connection's sender.
func (l *lag) run(connection int, o *outlet, moves, stop <-chan struct{}) {
	body := binary.BigEndian.AppendUint64(nil, uint64(connection))
	for {
		l.mu.Lock()
		l.waiting[connection] = time.Now()
		l.mu.Unlock()
		if o.write(link.Frame{Type: link.Ping, Body: body}, link.WriteTimeout) != nil {
			return
		}
		select {
		case <-l.answers[connection]:
		case <-stop:
			return
		}
		interval := pingInterval
		if moves != nil {
			interval = standbyInterval
		}
		select {
		case <-time.After(interval):
		case <-moves:
			moves = nil
		case <-stop:
			return
		}
	}
}

// pong records the answer to a connection's pending PING.
func (l *lag) pong(body []byte, now time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(body) != 8 {
		return fmt.Errorf("a PONG frame of %d bytes, want 8", len(body))
	}
	connection := binary.BigEndian.Uint64(body)
	if connection >= uint64(len(l.waiting)) || l.waiting[connection].IsZero() {
		return fmt.Errorf("a PONG frame for connection %d, which sent no PING", connection)
	}
	l.asked[connection] = l.waiting[connection]
	l.last[connection], l.waiting[connection] = now.Sub(l.waiting[connection]), time.Time{}
	l.answers[connection] <- struct{}{} // never blocks, because only one PING is pending at a time
	return nil
}

// answeredSince reports whether every connection has received the PONG for a PING that was sent after at.
func (l *lag) answeredSince(at time.Time) bool {
	if l == nil {
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, asked := range l.asked {
		if !asked.After(at) {
			return false
		}
	}
	return true
}

// now returns the longest delay until sent data reaches the destination's QEMU, over all connections. A connection's
// delay is the time that its last PING took to be answered, or the age of its unanswered PING if that is longer.
func (l *lag) now(at time.Time) (d time.Duration) {
	if l == nil {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, last := range l.last {
		d = max(d, last)
		if since := l.waiting[i]; !since.IsZero() {
			d = max(d, at.Sub(since))
		}
	}
	return d
}
