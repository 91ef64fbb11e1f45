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

// Status is the state of a running relay.
type Status struct {
	Peer string `json:"peer"`
	// Connections is the number of open connections to the peer. WantConnections is the configured number.
	Connections     int     `json:"connections"`
	WantConnections int     `json:"want_connections"`
	RoundTripMs     float64 `json:"round_trip_ms"`
	// ConnectError is the last error from connecting to the peer.
	ConnectError string `json:"connect_error,omitempty"`
	// Intercepts describes the connections that reach the relay. InterceptError is set if the nftables rule is missing.
	Intercepts     []string `json:"intercepts,omitempty"`
	InterceptError string   `json:"intercept_error,omitempty"`
	// MemoryBytes is the memory that migrations use now. Options.MemoryMiB is the limit.
	MemoryBytes int64 `json:"memory_bytes"`
	// Migrations lists the outgoing migrations that are running or have ended recently.
	Migrations []Migration `json:"migrations"`
}

// State is the state of a migration.
type State string

// The states of a migration.
const (
	Running    State = "running"
	Stopped    State = "stopped" // the guest is paused and is being handed over
	Done       State = "done"
	RolledBack State = "rolled-back"
	Failed     State = "failed"
)

// Migration describes one outgoing connection. A migration with multifd has several.
type Migration struct {
	From  string    `json:"from"`
	To    string    `json:"to"`
	Began time.Time `json:"began"`
	State State     `json:"state"`
	// Kind is the detected protocol, such as "QEMU", "TLS" or "bytes".
	Kind string `json:"kind"`
	// Note is the reason for a failure, or advice if the relay could not optimize the migration.
	Note string `json:"note,omitempty"`

	Seconds  float64 `json:"seconds"`
	RAMBytes uint64  `json:"ram_bytes,omitempty"`
	Passes   int64   `json:"passes,omitempty"` // over the guest's memory
	// TakenBytes is the amount received from the hypervisor. LinkBytes is the amount sent to the peer, without TLS and
	// TCP overhead.
	TakenBytes int64 `json:"taken_bytes"`
	LinkBytes  int64 `json:"link_bytes"`
	// RateBytesPerS is the current uncompressed throughput, or the average once the migration has ended. WaitingBytes
	// is the size of the page queue.
	RateBytesPerS int64 `json:"rate_bytes_per_s"`
	WaitingBytes  int64 `json:"waiting_bytes"`
	// PauseMs is the predicted downtime if the guest stopped now. StopMs is the measured downtime. 0 means unknown.
	PauseMs float64 `json:"pause_ms,omitempty"`
	StopMs  float64 `json:"stop_ms,omitempty"`
}

// Saved returns the fraction of the hypervisor's bytes that did not have to cross the link, from 0 to 1.
func (m Migration) Saved() float64 {
	if m.TakenBytes == 0 {
		return 0
	}
	return max(0, 1-float64(m.LinkBytes)/float64(m.TakenBytes))
}

// entry is the status of one migration in the relay's list of current and recent migrations.
type entry struct {
	s     *trunk.Stream
	taken atomic.Int64
	mu    sync.Mutex
	m     Migration
	at    time.Time // when the migration ended; zero while it runs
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

// unknown records that the stream could not be parsed, and that the rest is forwarded unchanged.
func (e *entry) unknown(why error) {
	e.change(func(m *Migration) {
		m.Note = "the rest is carried as bytes, not optimized; " +
			"migrate without multifd (--parallel) and post-copy, so that the relay can send less: " + why.Error()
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

// journal lists the current and recent outgoing migrations.
type journal struct {
	mu   sync.Mutex
	list []*entry // oldest first
}

// maxEnded is how many finished migrations the journal keeps.
const maxEnded = 32

// begin adds an entry for a new migration. s is nil if the migration is refused.
func (j *journal) begin(to trunk.Target, s *trunk.Stream) *entry {
	e := &entry{
		s: s,
		m: Migration{From: to.From, To: to.Address, Began: time.Now(), State: Running, Kind: "nothing yet"},
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.list = append(j.list, e)
	return e
}

// end records the migration's outcome, and drops the oldest finished entry if there are more than maxEnded.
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

// answerStatus serves the status socket until ctx is done. Each connection receives one Status as JSON.
func answerStatus(ctx context.Context, path string, status func() Status) error {
	if c, err := net.Dial("unix", path); err == nil {
		_ = c.Close()
		return fmt.Errorf("--status-socket: another relay is using %s; choose a different path", path)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("create the status socket: %w", err)
	}
	l, err := net.Listen("unix", path)
	if err != nil {
		return fmt.Errorf("create the status socket: %w", err)
	}
	if err := os.Chmod(path, 0o600); err != nil {
		return errors.Join(fmt.Errorf("create the status socket: %w", err), l.Close())
	}
	context.AfterFunc(ctx, func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return // closed
			}
			_ = c.SetDeadline(time.Now().Add(time.Second)) // a client that does not read must not block the loop
			_ = json.NewEncoder(c).Encode(status())
			c.Close()
		}
	}()
	return nil
}

// Ask returns the status of the relay whose status socket is at path.
func Ask(ctx context.Context, path string) (Status, error) {
	var s Status
	c, err := (&net.Dialer{}).DialContext(ctx, "unix", path)
	if errors.Is(err, syscall.ECONNREFUSED) {
		return s, fmt.Errorf("query the relay: %w: it was killed; start it again, "+
			"or run `bumpless relay rules --remove` to migrate without it", err)
	}
	if err != nil {
		return s, fmt.Errorf("query the relay: %w: check that it is running and that you may access its socket", err)
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	if err := json.NewDecoder(c).Decode(&s); err != nil {
		return s, fmt.Errorf("read the relay's answer: %w", err)
	}
	return s, nil
}
