package console

import (
	"bytes"
	"io"
	"math/bits"
	"sync"
	"sync/atomic"
)

// outbox is a bounded output queue for the port. It converts LF to CR LF. A port that accepts no output, such as a pty
// without a reader, must not keep the session from reading Ctrl-C.
type outbox struct {
	queue chan []byte
	ended chan struct{} // closed by stop
	done  chan struct{} // closed when the writer goroutine has exited
	once  sync.Once
	// evenParity is true if the terminal expects even parity in the highest bit (7E1).
	evenParity atomic.Bool
}

const (
	outboxChunks = 16
	chunkBytes   = 512
)

func newOutbox(port io.Writer) *outbox {
	o := &outbox{queue: make(chan []byte, outboxChunks), ended: make(chan struct{}), done: make(chan struct{})}
	go o.run(port)
	return o
}

func (o *outbox) run(port io.Writer) {
	defer close(o.done)
	for {
		select {
		case b := <-o.queue:
			if !o.writeAll(port, b) {
				o.stop()
				return
			}
		case <-o.ended:
			return
		}
	}
}

// writeAll writes all of b to the serial port, retrying partial writes, and reports whether the caller should keep
// writing. It never uses the port after stop was called, because the file descriptor may have been closed and reused.
func (o *outbox) writeAll(port io.Writer, b []byte) bool {
	if o.evenParity.Load() {
		for i, c := range b {
			b[i] = c&0x7f | byte(bits.OnesCount8(c&0x7f)%2)<<7
		}
	}
	for len(b) > 0 {
		n, err := port.Write(b)
		if err != nil || n == 0 {
			return false
		}
		b = b[n:]
		select {
		case <-o.ended:
			return false
		default:
		}
	}
	return true
}

// drop discards the queued output, which can take seconds to send on a slow line.
func (o *outbox) drop() {
	for {
		select {
		case <-o.queue:
		default:
			return
		}
	}
}

// stop ends the writer goroutine and unblocks every pending Write.
func (o *outbox) stop() { o.once.Do(func() { close(o.ended) }) }

// Write queues p. It blocks while the queue is full, until the session ends.
func (o *outbox) Write(p []byte) (int, error) {
	lines := bytes.ReplaceAll(p, []byte("\n"), []byte("\r\n"))
	for len(lines) > 0 {
		n := min(len(lines), chunkBytes)
		select {
		case o.queue <- append([]byte(nil), lines[:n]...):
		case <-o.ended:
			return 0, io.ErrClosedPipe
		}
		lines = lines[n:]
	}
	return len(p), nil
}

// echo queues the echo of typed keys, or drops it if the queue is full.
func (o *outbox) echo(keys []byte) {
	if len(keys) == 0 {
		return
	}
	select {
	case o.queue <- append([]byte(nil), keys...):
	default:
	}
}
