package xen

import (
	"bufio"
	"errors"
	"io"
	"io/fs"
	"net"
	"os"
	"strings"
	"time"

	"bumpless/migrate/gatewayapi"

	"golang.org/x/sys/unix"
)

const (
	// PipeRole is the role of the process that holds the pipes of the source's xl.
	PipeRole = "xen-pipe"
	// socketName is its socket in the move's run directory, which it works in.
	socketName = "xl.sock"
	// pipeBytes that xl may be ahead of its reader: one page of memory is the least that there is.
	pipeBytes = 4096
	// beginWait is for the gateway that has started xl.
	beginWait = 30 * time.Second
)

// holder holds the pipes of the source's xl.
type holder struct {
	in, out *os.File // xl's stream, and what it is answered
	state   state
	gateway *client // that has begun the move
	asked   *client // whose word is not answered yet
	events  chan told
}

// client that has connected: a gateway, or the daemon.
type client struct{ conn net.Conn }

// told is an event, and who told it; nil: xl.
type told struct {
	event event
	by    *client
}

// Pipe runs between `xl migrate`, whose pipes are in and out, and the gateways, until xl needs
// them no longer. The status is 0: xl judges by the messages.
func Pipe(in, out *os.File) int {
	h := &holder{in: in, out: out, events: make(chan told)}
	// A larger buffer would take the last pages of a pass, and xl suspend the guest too soon.
	if _, err := unix.FcntlInt(in.Fd(), unix.F_SETPIPE_SZ, pipeBytes); err != nil {
		return 1
	}
	l, err := net.Listen("unix", socketName)
	if err != nil {
		return 1
	}
	defer l.Close()
	go h.accept(l)
	h.run()
	return 0
}

func (h *holder) run() {
	begin := time.NewTimer(beginWait)
	for {
		select {
		case t := <-h.events:
			begin.Stop()
			if h.take(t) {
				return
			}
		case <-begin.C:
			return
		}
	}
}

// take an event; true: this process ends.
func (h *holder) take(t told) bool {
	switch t.event {
	case saidBegin:
		h.gateway = t.by
	case hungUp:
		if t.by != h.gateway && h.state != waiting {
			return false // the daemon has said all that it had to
		}
		if hasCommitted() {
			t.event = committed
		}
	}
	if t.event != hungUp && t.event != committed && t.by != nil {
		h.asked = t.by
	}
	next, a := h.state.next(t.event)
	if next == yielding && h.state != yielding {
		go h.readGo()
	}
	h.state = next
	if _, err := io.WriteString(h.out, a.write); err != nil {
		return true
	}
	if a.answer && h.asked != nil {
		_, _ = io.WriteString(h.asked.conn, "ok\n") // it may be gone
		h.asked = nil
	}
	return a.end
}

// hasCommitted tells whether the gateway may have sent COMMIT: its marker is there, or cannot be
// looked for.
func hasCommitted() bool {
	_, err := os.Lstat(gatewayapi.CommittedMarker)
	return !errors.Is(err, fs.ErrNotExist)
}

func (h *holder) accept(l net.Listener) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		go h.listen(&client{conn})
	}
}

// listen to a client.
func (h *holder) listen(c *client) {
	defer c.conn.Close()
	lines := bufio.NewScanner(io.LimitReader(c.conn, 1<<10))
	for lines.Scan() {
		e, known := said[Word(strings.TrimSpace(lines.Text()))]
		if !known {
			break
		}
		h.events <- told{e, c}
	}
	h.events <- told{hungUp, c}
}

// readGo waits for xl to give the guest away, and then for its end.
func (h *holder) readGo() {
	b := make([]byte, len(goText))
	if _, err := io.ReadFull(h.in, b); err == nil && string(b) == goText {
		h.events <- told{event: cameGo}
		_, _ = io.Copy(io.Discard, h.in)
	}
	h.events <- told{event: xlGone}
}
