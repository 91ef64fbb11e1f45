package trunk

import (
	"net"
	"sync"
	"time"
)

// lobby has the connections whose other end has not proved who it is. When all seats are taken,
// whoever has sat there longest goes: the peer is through in some round trips, and strangers
// who say nothing cannot keep it out.
type lobby struct {
	mu    sync.Mutex
	seats []net.Conn // longest first
	said  time.Time  // when a failure was logged last
	more  int        // that were not, since then
}

func (l *lobby) enter(c net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.seats) >= maxGreeting {
		_ = l.seats[0].Close() // ends its greeting
		l.seats = l.seats[1:]
	}
	l.seats = append(l.seats, c)
}

func (l *lobby) leave(c net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, one := range l.seats {
		if one == c {
			l.seats = append(l.seats[:i:i], l.seats[i+1:]...)
			return
		}
	}
}

// sayEvery so often that a greeting has failed: strangers do not fill the log.
const sayEvery = time.Second

// failed tells whether to log a greeting that has failed, and how many were left out before.
func (l *lobby) failed(now time.Time) (say bool, more int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.said) < sayEvery {
		l.more++
		return false, 0
	}
	more, l.more, l.said = l.more, 0, now
	return true, more
}
