package relay

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"bumpless/migrate/relay/trunk"
	"bumpless/migrate/stream"
)

// Status is what a relay says of itself.
type Status struct {
	Peer string `json:"peer"`
	// Connections to the peer; Wanted is how many there should be.
	Connections     int     `json:"connections"`
	WantConnections int     `json:"want_connections"`
	RoundTripMs     float64 `json:"round_trip_ms"`
	// ConnectError is why connections are missing.
	ConnectError string `json:"connect_error,omitempty"`
	// Intercepts says which connections of this host come to the relay; Missing, why none do.
	Intercepts     []string `json:"intercepts,omitempty"`
	InterceptError string   `json:"intercept_error,omitempty"`
	// MemoryBytes that migrations hold, of Options.MemoryMiB.
	MemoryBytes int64 `json:"memory_bytes"`
	// Migrations that leave this host: those under way, and the last ones that ended.
	Migrations []Migration `json:"migrations"`
}

// State of a migration.
type State string

// States.
const (
	Running    State = "running"
	Stopped    State = "stopped" // the guest is, and is being handed over
	Done       State = "done"
	RolledBack State = "rolled-back"
	Failed     State = "failed"
)

// Migration is one connection that leaves this host. A migration with multifd has several.
type Migration struct {
	From  string    `json:"from"`
	To    string    `json:"to"`
	Began time.Time `json:"began"`
	State State     `json:"state"`
	// Kind is what is carried: "QEMU", or what else it looks like.
	Kind string `json:"kind"`
	// Note says what is not done for it, and what the user could change; or why it failed.
	Note string `json:"note,omitempty"`

	Seconds  float64 `json:"seconds"`
	RAMBytes uint64  `json:"ram_bytes,omitempty"`
	Passes   int64   `json:"passes,omitempty"` // over the guest's memory
	// TakenBytes came from the hypervisor, LinkBytes went to the peer, without TLS and TCP.
	TakenBytes int64 `json:"taken_bytes"`
	LinkBytes  int64 `json:"link_bytes"`
	// RateBytesPerS of content that arrives at the peer, at the end of all; WaitingBytes wait here.
	RateBytesPerS int64 `json:"rate_bytes_per_s"`
	WaitingBytes  int64 `json:"waiting_bytes"`
	// PauseMs is what a stop would cost now, StopMs what it cost. 0: not known.
	PauseMs float64 `json:"pause_ms,omitempty"`
	StopMs  float64 `json:"stop_ms,omitempty"`
}

// Saved is the part of the hypervisor's bytes that did not have to cross the link, 0 to 1.
func (m Migration) Saved() float64 {
	if m.TakenBytes == 0 {
		return 0
	}
	return max(0, 1-float64(m.LinkBytes)/float64(m.TakenBytes))
}

// entry is a migration in the journal.
type entry struct {
	s     *trunk.Stream
	taken atomic.Int64
	mu    sync.Mutex
	m     Migration
	at    time.Time // it ended
}

func (e *entry) change(f func(*Migration)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	f(&e.m)
}

func (e *entry) ram(blocks []stream.Block) {
	e.change(func(m *Migration) {
		for _, b := range blocks {
			m.RAMBytes += b.Size
		}
	})
}

// unknown notes that the rest is carried as bytes.
func (e *entry) unknown(why error) {
	e.change(func(m *Migration) {
		m.Note = "carried as bytes from there on; without multifd (--parallel) and post-copy the relay sends less: " + why.Error()
	})
}

func (e *entry) snapshot() Migration {
	e.mu.Lock()
	defer e.mu.Unlock()
	m := e.m
	end := e.at
	if end.IsZero() {
		end = time.Now()
	}
	m.Seconds = end.Sub(m.Began).Seconds()
	m.TakenBytes = e.taken.Load()
	if e.s != nil {
		m.LinkBytes = e.s.LinkBytes()
	}
	return m
}

// journal has the migrations that leave this host.
type journal struct {
	mu   sync.Mutex
	list []*entry // oldest first
}

// maxEnded migrations are remembered.
const maxEnded = 32

// begin an entry; s is nil if the migration is refused.
func (j *journal) begin(to trunk.Target, s *trunk.Stream) *entry {
	e := &entry{s: s, m: Migration{From: to.From, To: to.Address, Began: time.Now(), State: Running, Kind: "nothing yet"}}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.list = append(j.list, e)
	return e
}

// end notes how the migration ended, and forgets the oldest one that did.
func (j *journal) end(e *entry, state State, note string) Migration {
	e.mu.Lock()
	e.at, e.m.State = time.Now(), state
	if note != "" {
		e.m.Note = note
	}
	e.m.WaitingBytes, e.m.PauseMs = 0, 0
	e.m.RateBytesPerS = int64(float64(e.taken.Load()) / max(0.001, e.at.Sub(e.m.Began).Seconds()))
	e.mu.Unlock()
	j.mu.Lock()
	defer j.mu.Unlock()
	ended, oldest := 0, -1
	for i, x := range j.list {
		x.mu.Lock()
		if !x.at.IsZero() {
			if ended++; oldest < 0 {
				oldest = i
			}
		}
		x.mu.Unlock()
	}
	if ended > maxEnded {
		j.list = append(j.list[:oldest], j.list[oldest+1:]...)
	}
	return e.snapshot()
}

func (j *journal) migrations() []Migration {
	j.mu.Lock()
	defer j.mu.Unlock()
	list := make([]Migration, 0, len(j.list))
	for _, e := range j.list {
		list = append(list, e.snapshot())
	}
	return list
}

// answerStatus serves the status socket until ctx ends: each connection gets one object.
func answerStatus(ctx context.Context, path string, status func() Status) error {
	if c, err := net.Dial("unix", path); err == nil {
		_ = c.Close()
		return fmt.Errorf("--status-socket: another relay answers at %s: give this one a path of its own", path)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("make the status socket: %w", err)
	}
	l, err := net.Listen("unix", path)
	if err != nil {
		return fmt.Errorf("make the status socket: %w", err)
	}
	if err := os.Chmod(path, 0o600); err != nil {
		return errors.Join(fmt.Errorf("make the status socket: %w", err), l.Close())
	}
	context.AfterFunc(ctx, func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return // closed
			}
			_ = c.SetDeadline(time.Now().Add(time.Second)) // who asks and does not read gets nothing
			_ = json.NewEncoder(c).Encode(status())
			c.Close()
		}
	}()
	return nil
}

// Ask the relay whose status socket is at path.
func Ask(ctx context.Context, path string) (Status, error) {
	var s Status
	c, err := (&net.Dialer{}).DialContext(ctx, "unix", path)
	if errors.Is(err, syscall.ECONNREFUSED) {
		return s, fmt.Errorf("ask the relay: %w: it was killed; start it, or have migrations go without it by `bumpless relay rules --remove`", err)
	}
	if err != nil {
		return s, fmt.Errorf("ask the relay: %w: does it run, and may you read its socket?", err)
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	if err := json.NewDecoder(c).Decode(&s); err != nil {
		return s, fmt.Errorf("read the relay's answer: %w", err)
	}
	return s, nil
}
