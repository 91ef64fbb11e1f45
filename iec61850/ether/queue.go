//go:build linux

package ether

import (
	"errors"

	"golang.org/x/sys/unix"
)

// Queue captures frames without waking the process. The frames wait in the kernel with their timestamps, until Drain
// reads them.
type Queue struct{ conn *Conn }

// QueueStations is like OpenStations, but returns a Queue.
func QueueStations(name string, src []Addr) (*Queue, error) {
	conn, err := openSocket(name, stationsProgram(src), false, 0)
	if err != nil {
		return nil, err
	}
	return &Queue{conn}, nil
}

// Drain passes up to limit waiting frames to handle, and never blocks. It reports whether it has found the queue empty.
// A frame's Payload is valid until handle returns. Only one goroutine may call Drain at a time.
func (q *Queue) Drain(limit int, handle func(Frame)) (empty bool, err error) {
	c := q.conn
	closed := c.raw.Control(func(fd uintptr) {
		for range limit {
			switch empty = !c.receiveNow(fd); {
			case empty:
				return
			case errors.Is(c.err, unix.ENETDOWN): // reported only once; the interface may come back up
			case c.err != nil:
				err = c.err
				return
			default:
				if f, ok := c.decode(); ok {
					handle(f)
				}
			}
		}
	})
	if err = errors.Join(closed, err); err != nil {
		return false, c.failed("receive", err)
	}
	return empty, nil
}

// SetStations is like Conn.SetStations.
func (q *Queue) SetStations(src []Addr) error { return q.conn.SetStations(src) }

// Dropped is like Conn.Dropped.
func (q *Queue) Dropped() (int, error) { return q.conn.Dropped() }

// Close closes the socket.
func (q *Queue) Close() error { return q.conn.Close() }
