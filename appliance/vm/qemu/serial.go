package qemu

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"bumpless/appliance/vm"
	"bumpless/migrate/qmp"
)

// SerialLine shares an instance's serial console among any number of clients. QEMU's ring buffer delivers each byte
// of output only once, so SerialLine keeps the recent output.
type SerialLine struct {
	runner *Runner
	guest  string
	epoch  uint64

	mu   sync.Mutex
	text []byte // the most recent output
	end  int64  // total number of bytes read
	read time.Time

	panicText atomic.Pointer[[]byte] // see keepPanic

	typing sync.Mutex
	in     net.Conn // input connection; nil while no client is typing
	idle   *time.Timer
}

const (
	lineKept     = 64 << 10
	readInterval = 50 * time.Millisecond // minimum interval between reads of QEMU's ring buffer
	// inputIdleTimeout is how long the connection for typing at a guest's console stays open without input. It is
	// closed because QEMU accepts only one such connection, and the guest's output must be read from it for as long as
	// it is open.
	inputIdleTimeout = 5 * time.Second
)

// Serial returns the serial console of an instance.
func (r *Runner) Serial(guest string, epoch uint64) *SerialLine {
	r.mu.Lock()
	defer r.mu.Unlock()
	if l := r.lines[guest]; l != nil && l.epoch == epoch {
		return l
	}
	if r.lines == nil {
		r.lines = map[string]*SerialLine{}
	}
	l := &SerialLine{runner: r, guest: guest, epoch: epoch}
	if previous := r.lines[guest]; previous != nil {
		if text := previous.panicText.Load(); text != nil {
			l.text, l.end = *text, int64(len(*text))
		}
	}
	r.lines[guest] = l
	return l
}

// keepPanic reads the last output of an instance whose kernel has panicked. The console of the guest's next instance
// on this host begins with that output.
func (l *SerialLine) keepPanic(ctx context.Context) {
	if l.panicText.Load() != nil || !l.mu.TryLock() { // a client must not delay the restart
		return
	}
	defer l.mu.Unlock()
	if l.fetch(ctx) == nil {
		l.panicText.Store(new(slices.Clone(l.text)))
	}
}

// fetch appends QEMU's new output to l.text. l.mu must be held.
func (l *SerialLine) fetch(ctx context.Context) error {
	more, err := l.runner.console(ctx, l.guest, l.epoch)
	if err != nil {
		return err
	}
	l.text, l.end, l.read = append(l.text, more...), l.end+int64(len(more)), time.Now()
	l.text = l.text[max(0, len(l.text)-lineKept):]
	return nil
}

// Since returns the guest's output after byte offset from, and the offset to pass to the next call. With offset 0,
// it returns all retained output.
func (l *SerialLine) Since(ctx context.Context, from int64) (text []byte, next int64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.read) >= readInterval {
		if err := l.fetch(ctx); err != nil {
			return nil, from, err
		}
	}
	missing := min(l.end-from, int64(len(l.text)))
	return append([]byte(nil), l.text[int64(len(l.text))-missing:]...), l.end, nil
}

// Type sends text to the guest as serial input.
func (l *SerialLine) Type(text []byte) error {
	l.typing.Lock()
	defer l.typing.Unlock()
	if l.in == nil {
		conn, err := net.Dial("unix", filepath.Join(l.runner.Dir(l.guest, l.epoch), lineSocket))
		if err != nil {
			return fmt.Errorf("type at the console of guest %s: %w", l.guest, err)
		}
		go func() { _, _ = io.Copy(io.Discard, conn) }() // the same output also reaches the ring buffer
		l.in, l.idle = conn, time.AfterFunc(inputIdleTimeout, l.stopTyping)
	}
	l.idle.Reset(inputIdleTimeout)
	if _, err := l.in.Write(text); err != nil {
		l.in.Close()
		l.in = nil
		return fmt.Errorf("type at the console of guest %s: %w", l.guest, err)
	}
	return nil
}

func (l *SerialLine) stopTyping() {
	l.typing.Lock()
	defer l.typing.Unlock()
	if l.in != nil {
		l.in.Close()
		l.in = nil
	}
}

// console drains QEMU's 64 KiB serial ring buffer and returns its content.
func (r *Runner) console(ctx context.Context, guest string, epoch uint64) ([]byte, error) {
	q, err := qmp.Dial(ctx, filepath.Join(r.Dir(guest, epoch), vm.DaemonSocket))
	if err != nil {
		return nil, fmt.Errorf("read console of guest %s: %w", guest, err)
	}
	defer q.Close()
	var text string
	if err = q.Execute(ctx, "ringbuf-read", map[string]any{"device": "console", "size": 65536, "format": "base64"},
		&text); err != nil {
		return nil, fmt.Errorf("read console of guest %s: %w", guest, err)
	}
	return base64.StdEncoding.DecodeString(text)
}

// Console returns the guest's most recent serial output, at most 64 KiB.
func (r *Runner) Console(ctx context.Context, guest string, epoch uint64) (string, error) {
	text, _, err := r.Serial(guest, epoch).Since(ctx, 0)
	return string(text), err
}
