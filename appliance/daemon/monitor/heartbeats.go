package monitor

import (
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"time"

	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
	"bumpless/watchdog/deadline"
)

// Heartbeats of the guests that run here: whether the protection in a guest comes round in
// its cycle time, as it says itself. What it sends on the station bus says less: a publisher
// may repeat an old state while the protection hangs.
type Heartbeats struct {
	Copies func() []agent.Observed // of this host
	Socket func(guest string, epoch uint64) string
	Cycles map[string]time.Duration // by guest; others have no heartbeat
	// Clock says how this host's clock is. A guest that writes the line "clock" is told so.
	Clock func(context.Context) string

	mu    sync.Mutex
	beats map[string]*beats // by guest
}

// beats of one copy.
type beats struct {
	epoch  uint64
	stream deadline.Stream
	looked time.Duration
}

const (
	heartbeatsEvery = time.Second // a copy that has just begun is looked for
	// beatsLives: a guest that misses so many cycles in a row has lost its deadline.
	beatsLives = 3
	// beatWait is how long a reading waits, so that a reader that was woken late notices it.
	beatWait = 50 * time.Millisecond
)

// Run until ctx ends.
func (h *Heartbeats) Run(ctx context.Context) {
	h.beats = map[string]*beats{}
	for len(h.Cycles) > 0 && clock.Pause(ctx, heartbeatsEvery) {
		for _, c := range h.Copies() {
			if cycle := h.Cycles[c.Guest]; cycle > 0 && c.Status == agent.Running {
				h.follow(ctx, c, cycle)
			}
		}
	}
}

// follow a copy, unless it is followed.
func (h *Heartbeats) follow(ctx context.Context, c agent.Observed, cycle time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if b := h.beats[c.Guest]; b != nil && b.epoch == c.Epoch {
		return
	}
	conn, err := net.Dial("unix", h.Socket(c.Guest, c.Epoch))
	if err != nil {
		return // it was started before it was to have a heartbeat
	}
	b := &beats{epoch: c.Epoch, looked: clock.Now(),
		stream: deadline.Watch(deadline.Expected{Kind: deadline.Heartbeat, Ref: "cycle of " + cycle.String(), MaxTime: cycle}, clock.Now())}
	h.beats[c.Guest] = b
	go h.read(ctx, conn, c.Guest, b, beatsLives*cycle)
}

// read until the copy has ended.
func (h *Heartbeats) read(ctx context.Context, conn net.Conn, guest string, b *beats, lives time.Duration) {
	defer conn.Close()
	defer func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.beats[guest] == b {
			delete(h.beats, guest)
		}
	}()
	buffer := make([]byte, 4096)
	for ctx.Err() == nil {
		from := clock.Now()
		_ = conn.SetReadDeadline(time.Now().Add(beatWait)) // fails on a closed one, as Read does
		n, err := conn.Read(buffer)
		now := clock.Now()
		h.mu.Lock()
		switch {
		case n > 0:
			b.stream.Receive(now, deadline.Frame{Lives: lives})
			b.looked = now
			if bytes.Contains(buffer[:n], []byte("clock\n")) {
				go h.tellClock(ctx, conn)
			}
		case errors.Is(err, os.ErrDeadlineExceeded):
			b.looked = from
			if late := now - from - beatWait; late > beatWait/10 {
				b.stream.Starved(late)
			}
		}
		h.mu.Unlock()
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return
		}
	}
}

// tellClock answers one line: what a guest did not ask for would wait for it, and be old when it
// reads. One that asks and does not read is told nothing more.
func (h *Heartbeats) tellClock(ctx context.Context, guest net.Conn) {
	ctx, cancel := context.WithTimeout(ctx, clockWait)
	defer cancel()
	line := "clock " + h.Clock(ctx) + "\n"
	_ = guest.SetWriteDeadline(time.Now().Add(beatWait)) // fails on a closed one, as Write does
	_, _ = guest.Write([]byte(line))
}

// clockWait is for ptp4l's answer.
const clockWait = time.Second

// Of a guest; false when it does not run here, or has no heartbeat.
func (h *Heartbeats) Of(guest string) (deadline.Result, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	b := h.beats[guest]
	if b == nil {
		return deadline.Result{}, false
	}
	return b.stream.Judge(b.looked), true
}
