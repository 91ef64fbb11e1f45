package trunk

import (
	"net"
	"sync"
	"time"
)

// pendingConns holds the connections that are not authenticated yet. When it is full, it closes the oldest. The real
// peer authenticates within a few round trips, so idle connections from an attacker cannot lock it out.
type pendingConns struct {
	mu      sync.Mutex
	conns   []net.Conn // oldest first
	lastLog time.Time  // when a failure was last logged
	more    int        // failures that were not logged since then
}

func (l *pendingConns) enter(c net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.conns) >= maxPending {
		_ = l.conns[0].Close() // aborts its handshake
		l.conns = l.conns[1:]
	}
	l.conns = append(l.conns, c)
}

func (l *pendingConns) leave(c net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, one := range l.conns {
		if one == c {
			l.conns = append(l.conns[:i:i], l.conns[i+1:]...)
			return
		}
	}
}

// logInterval is the minimum time between log messages about failed handshakes, so that attackers cannot flood the log.
const logInterval = time.Second

// failed counts a failed handshake. It returns whether to log it, and how many earlier failures were not logged.
func (l *pendingConns) failed(now time.Time) (shouldLog bool, more int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.lastLog) < logInterval {
		l.more++
		return false, 0
	}
	more, l.more, l.lastLog = l.more, 0, now
	return true, more
}
