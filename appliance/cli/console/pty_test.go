package console

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// pty is a fake serial line. The test holds the master end, and a session opens the device.
type pty struct {
	t      *testing.T
	master *os.File
	device string

	mu       sync.Mutex
	received bytes.Buffer
	gone     chan struct{} // closed when the reader goroutine has exited
}

// newPTY opens a pty and collects its output until the test ends.
func newPTY(t *testing.T) *pty {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	raw, err := master.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	if cerr := raw.Control(func(fd uintptr) {
		if err = unix.IoctlSetPointerInt(int(fd), unix.TIOCSPTLCK, 0); err == nil {
			n, err = unix.IoctlGetInt(int(fd), unix.TIOCGPTN)
		}
	}); cerr != nil || err != nil {
		t.Fatal(cerr, err)
	}
	p := &pty{t: t, master: master, device: fmt.Sprintf("/dev/pts/%d", n), gone: make(chan struct{})}
	go p.receive()
	t.Cleanup(p.unplug)
	return p
}

func (p *pty) receive() {
	defer close(p.gone)
	buffer := make([]byte, 4096)
	for {
		n, err := p.master.Read(buffer)
		p.mu.Lock()
		p.received.Write(buffer[:n])
		p.mu.Unlock()
		// EIO only means that no process has the device open at the moment.
		if err != nil && !strings.Contains(err.Error(), "input/output error") {
			return
		}
		if err != nil {
			time.Sleep(5 * time.Millisecond)
		}
	}
}

// unplug hangs up the line. It may be called more than once.
func (p *pty) unplug() {
	p.master.Close()
	<-p.gone
}

// enter types keys.
func (p *pty) enter(keys string) {
	p.t.Helper()
	if err := p.master.SetWriteDeadline(time.Now().Add(10 * time.Second)); err != nil {
		p.t.Fatal(err)
	}
	if _, err := p.master.Write([]byte(keys)); err != nil {
		p.t.Fatal(err)
	}
}

func (p *pty) text() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.received.String()
}

// expect waits until the unread output contains text. It consumes and returns the output up to the end of text.
func (p *pty) expect(text string) string {
	p.t.Helper()
	for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(2 * time.Millisecond) {
		p.mu.Lock()
		got := p.received.String()
		if i := strings.Index(got, text); i >= 0 {
			p.received.Next(i + len(text))
			p.mu.Unlock()
			return got[:i+len(text)]
		}
		p.mu.Unlock()
	}
	p.t.Fatalf("timed out waiting for %q; received %q", text, p.text())
	return ""
}
