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

	"bumpless/migrate/migratorapi"

	"golang.org/x/sys/unix"
)

const (
	// PipeRole is the role of the process that holds the pipes of the source's xl.
	PipeRole = "xen-pipe"
	// socketName is the socket on which the helper process that keeps xl's pipes open accepts commands. It is in the
	// move's run directory, which is that process's working directory.
	socketName = "xl.sock"
	// pipeBytes is the initial size of the pipe that xl writes the guest to, and thus how far xl can get ahead of its
	// reader. One page is the kernel's minimum.
	pipeBytes = 4096
	// beginTimeout is how long the helper process that keeps xl's pipes open waits for its first command from the
	// migrator.
	beginTimeout = 30 * time.Second
)

// pipeKeeper is the state of the helper process that keeps the pipes of the source's `xl migrate` open, so that they
// survive a crash of the migrator.
type pipeKeeper struct {
	in, out  *os.File // xl's stream, and the pipe for replies to xl
	state    state
	migrator *client // the client that sent Begin
	asked    *client // the client that waits for a reply
	events   chan notice
}

// client is a connection from the migrator or from the daemon.
type client struct{ conn net.Conn }

// notice is an event with the client that caused it. by is nil for an event from xl.
type notice struct {
	event event
	by    *client
}

// Pipe is the main function of the helper process that keeps in and out, the pipes of `xl migrate`, open until xl no
// longer needs them. It returns the exit status. That is 0 for any outcome of the move, because xl learns the outcome
// from the messages on its pipe.
func Pipe(in, out *os.File) int {
	h := &pipeKeeper{in: in, out: out, events: make(chan notice)}
	// Keep the pipe small. Otherwise xl could write all of its last pass over memory into the pipe's buffer, and
	// suspend the guest before the move allows it.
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

func (h *pipeKeeper) run() {
	begin := time.NewTimer(beginTimeout)
	for {
		select {
		case t := <-h.events:
			begin.Stop()
			if h.handle(t) {
				return
			}
		case <-begin.C:
			return
		}
	}
}

// handle processes an event, and reports whether the process should exit.
func (h *pipeKeeper) handle(t notice) bool {
	switch t.event {
	case gotBegin:
		h.migrator = t.by
	case hungUp:
		if t.by != h.migrator && h.state != waiting {
			return false // the daemon disconnects after each command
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
		_, _ = io.WriteString(h.asked.conn, "ok\n") // the client may have disconnected
		h.asked = nil
	}
	return a.end
}

// hasCommitted reports whether the migrator may have committed the move. It returns false only if the marker
// file that precedes every commit is known not to exist.
func hasCommitted() bool {
	_, err := os.Lstat(migratorapi.CommittedMarker)
	return !errors.Is(err, fs.ErrNotExist)
}

func (h *pipeKeeper) accept(l net.Listener) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		go h.listen(&client{conn})
	}
}

// listen turns a client's commands into events, until the client disconnects.
func (h *pipeKeeper) listen(c *client) {
	defer c.conn.Close()
	lines := bufio.NewScanner(io.LimitReader(c.conn, 1<<10))
	for lines.Scan() {
		e, known := commandEvents[Command(strings.TrimSpace(lines.Text()))]
		if !known {
			break
		}
		h.events <- notice{e, c}
	}
	h.events <- notice{hungUp, c}
}

// readGo waits for the message with which xl gives up the guest (goText), and then for xl to exit. It sends an event
// for each.
func (h *pipeKeeper) readGo() {
	b := make([]byte, len(goText))
	if _, err := io.ReadFull(h.in, b); err == nil && string(b) == goText {
		h.events <- notice{event: gotGo}
		_, _ = io.Copy(io.Discard, h.in)
	}
	h.events <- notice{event: xlGone}
}
