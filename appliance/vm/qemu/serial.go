package qemu

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"sync"
	"time"

	"bumpless/appliance/vm"
	"bumpless/migrate/qmp"
)

// SerialLine is a copy's serial line, for any number of people at a time. What the guest says
// stands in a ring in QEMU, from which each byte is read once: SerialLine keeps it.
type SerialLine struct {
	runner *Runner
	guest  string
	epoch  uint64

	mu   sync.Mutex
	text []byte // the last of it
	end  int64  // bytes that were ever read
	read time.Time

	typing sync.Mutex
	in     net.Conn // nil: nobody types
	idle   *time.Timer
}

const (
	lineKept  = 64 << 10
	linePause = 50 * time.Millisecond // between two looks
	// typingPause without a key closes the connection: QEMU has one, and whoever holds it
	// must read what the guest says.
	typingPause = 5 * time.Second
)

// Serial line of a copy.
func (r *Runner) Serial(guest string, epoch uint64) *SerialLine {
	r.mu.Lock()
	defer r.mu.Unlock()
	if l := r.lines[guest]; l != nil && l.epoch == epoch {
		return l
	}
	if r.lines == nil {
		r.lines = map[string]*SerialLine{}
	}
	r.lines[guest] = &SerialLine{runner: r, guest: guest, epoch: epoch}
	return r.lines[guest]
}

// Since returns what the guest has said behind position from, and the position behind that. At
// 0 it begins with the oldest that is kept.
func (l *SerialLine) Since(ctx context.Context, from int64) (text []byte, next int64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.read) >= linePause {
		more, err := l.runner.console(ctx, l.guest, l.epoch)
		if err != nil {
			return nil, from, err
		}
		l.text, l.end, l.read = append(l.text, more...), l.end+int64(len(more)), time.Now()
		l.text = l.text[max(0, len(l.text)-lineKept):]
	}
	missing := min(l.end-from, int64(len(l.text)))
	return append([]byte(nil), l.text[int64(len(l.text))-missing:]...), l.end, nil
}

// Type at the line.
func (l *SerialLine) Type(text []byte) error {
	l.typing.Lock()
	defer l.typing.Unlock()
	if l.in == nil {
		conn, err := net.Dial("unix", filepath.Join(l.runner.Dir(l.guest, l.epoch), lineSocket))
		if err != nil {
			return fmt.Errorf("type at the console of guest %s: %w", l.guest, err)
		}
		go func() { _, _ = io.Copy(io.Discard, conn) }() // it comes by the ring, too
		l.in, l.idle = conn, time.AfterFunc(typingPause, l.stopTyping)
	}
	l.idle.Reset(typingPause)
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

// console reads the ring empty. It holds 64 KiB.
func (r *Runner) console(ctx context.Context, guest string, epoch uint64) ([]byte, error) {
	q, err := qmp.Dial(ctx, filepath.Join(r.Dir(guest, epoch), vm.DaemonSocket))
	if err != nil {
		return nil, fmt.Errorf("read console of guest %s: %w", guest, err)
	}
	defer q.Close()
	var text string
	if err = q.Execute(ctx, "ringbuf-read", map[string]any{"device": "console", "size": 65536, "format": "base64"}, &text); err != nil {
		return nil, fmt.Errorf("read console of guest %s: %w", guest, err)
	}
	return base64.StdEncoding.DecodeString(text)
}

// Console returns what the guest's serial line said last, at most 64 KiB.
func (r *Runner) Console(ctx context.Context, guest string, epoch uint64) (string, error) {
	text, _, err := r.Serial(guest, epoch).Since(ctx, 0)
	return string(text), err
}
