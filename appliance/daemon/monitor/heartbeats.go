package monitor

import (
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"time"

	"bumpless/appliance/config"
	"bumpless/appliance/daemon/service"
	"bumpless/appliance/host/clock"
	"bumpless/ha/agent"
	"bumpless/watchdog/deadline"
)

// Heartbeats monitors the heartbeats by which local guests report that their protection function meets its cycle
// time. Station bus traffic is weaker evidence, because a publisher may repeat an old state while the protection hangs.
type Heartbeats struct {
	config     *config.Live
	instances  func() []agent.Observed
	socket     func(guest string, epoch uint64) string
	clockState func(context.Context) string

	mu    sync.Mutex
	beats map[string]*beats // by guest
}

// NewHeartbeats returns the Heartbeats of the instances on this host. socket returns the path of an instance's
// heartbeat port. clockState describes this host's clock to a guest that writes the line "clock".
func NewHeartbeats(cfg *config.Live, instances func() []agent.Observed, socket func(guest string, epoch uint64) string,
	clockState func(context.Context) string) *Heartbeats {
	return &Heartbeats{
		config:     cfg,
		instances:  instances,
		socket:     socket,
		clockState: clockState,
		beats:      map[string]*beats{},
	}
}

// heartbeat identifies a guest instance and the heartbeat cycle time that the guest's current definition requires.
type heartbeat struct {
	guest string
	epoch uint64
	cycle time.Duration
}

// beats is the heartbeat state of one instance.
type beats struct {
	stream    deadline.Stream
	checkedAt time.Duration
	floodedAt time.Duration // when the guest last wrote faster than its port is read; 0 if it never has
}

const (
	heartbeatsInterval = 200 * time.Millisecond // interval at which new instances are detected
	// maxMissedCycles is the number of consecutive missed cycles after which a guest has missed its deadline.
	maxMissedCycles = 3
	// readTimeout is the timeout of one read from a guest's heartbeat port. It lets the reading goroutine notice when
	// it was itself scheduled late, which is not the guest's fault.
	readTimeout = 50 * time.Millisecond
	// readInterval and clockInterval are the shortest average times between two reads from a heartbeat port, and
	// between two answers about the clock. The shortest cycle of a guest is 10 ms.
	readInterval  = 2 * time.Millisecond
	clockInterval = 100 * time.Millisecond
)

// Run supervises the heartbeats until ctx ends.
func (h *Heartbeats) Run(ctx context.Context) error {
	service.ForEach(ctx, heartbeatsInterval, h.wanted, h.follow)
	return nil
}

func (h *Heartbeats) wanted() (list []heartbeat) {
	site := h.config.Current()
	for _, c := range h.instances() {
		if g, _ := site.Guest(c.Guest); g.HeartbeatMs > 0 && (c.Status == agent.Running || c.Status == agent.Unclear) {
			list = append(list, heartbeat{c.Guest, c.Epoch, config.Ms(g.HeartbeatMs)})
		}
	}
	return list
}

// follow reads the heartbeat of an instance until the instance or ctx ends.
func (h *Heartbeats) follow(ctx context.Context, of heartbeat) {
	conn, err := net.Dial("unix", h.socket(of.guest, of.epoch))
	if err != nil {
		return // the instance was started without a heartbeat port
	}
	defer conn.Close()
	expected := deadline.Expected{Kind: deadline.Heartbeat, Ref: "cycle of " + of.cycle.String(), MaxTime: of.cycle}
	b := &beats{checkedAt: clock.Now(), stream: deadline.Watch(expected, clock.Now())}
	h.mu.Lock()
	h.beats[of.guest] = b
	h.mu.Unlock()
	h.read(ctx, conn, b, maxMissedCycles*of.cycle)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.beats[of.guest] == b {
		delete(h.beats, of.guest)
	}
}

func (h *Heartbeats) read(ctx context.Context, conn net.Conn, b *beats, lives time.Duration) {
	var answers sync.WaitGroup
	defer answers.Wait()
	asked := make(chan struct{}, 1) // requests that arrive while one is waiting share its answer
	defer close(asked)
	answers.Go(func() {
		for pace := (clock.Pace{Every: clockInterval, Burst: 10}); ; pace.Wait() {
			if _, open := <-asked; !open {
				return
			}
			h.sendClock(ctx, conn)
		}
	})
	// A guest that writes faster than this pace only fills its own buffers.
	pace := clock.Pace{Every: readInterval, Burst: 500}
	buffer := make([]byte, 4096)
	for ctx.Err() == nil {
		paced := pace.Wait()
		from := clock.Now()
		_ = conn.SetReadDeadline(time.Now().Add(readTimeout)) // if the connection is closed, Read fails too
		n, err := conn.Read(buffer)
		now := clock.Now()
		h.mu.Lock()
		switch {
		case n > 0:
			b.stream.Receive(now, deadline.Frame{Lives: lives})
			b.checkedAt = now
			if paced && n == len(buffer) {
				b.floodedAt = now
			}
			if bytes.Contains(buffer[:n], []byte("clock\n")) && len(asked) == 0 {
				asked <- struct{}{}
			}
		case errors.Is(err, os.ErrDeadlineExceeded):
			b.checkedAt = from
			if late := now - from - readTimeout; late > readTimeout/10 {
				b.stream.Starved(late)
			}
		}
		h.mu.Unlock()
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return
		}
	}
}

// sendClock writes one line with the state of this host's clock to a guest that has asked for it. The line is sent only
// on request, because an unrequested line would be stale when read. If the guest does not read the answers, later
// answers are dropped.
func (h *Heartbeats) sendClock(ctx context.Context, guest net.Conn) {
	ctx, cancel := context.WithTimeout(ctx, clockTimeout)
	defer cancel()
	line := "clock " + h.clockState(ctx) + "\n"
	_ = guest.SetWriteDeadline(time.Now().Add(readTimeout)) // if the connection is closed, Write fails too
	_, _ = guest.Write([]byte(line))
}

// clockTimeout is the timeout for querying ptp4l.
const clockTimeout = time.Second

// Of returns the guest's heartbeat status. It reports false if the guest does not run here or has no heartbeat.
func (h *Heartbeats) Of(guest string) (deadline.Result, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	b := h.beats[guest]
	if b == nil {
		return deadline.Result{}, false
	}
	return b.stream.Evaluate(b.checkedAt), true
}

// floodedAt returns when the guest last flooded its heartbeat port, or 0.
func (h *Heartbeats) floodedAt(guest string) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	if b := h.beats[guest]; b != nil {
		return b.floodedAt
	}
	return 0
}
