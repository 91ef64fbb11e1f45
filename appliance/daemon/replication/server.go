package replication

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	"bumpless/appliance/host/atomicfile"
)

// server is a qemu-nbd process that serves one image over one connection.
type server struct {
	process *os.Process
	gone    chan struct{}
	conn    net.Conn
	once    sync.Once
}

// serverTimeout is the timeout for qemu-nbd to open an image.
const serverTimeout = 5 * time.Second

// serveImage starts qemu-nbd for an image and connects to it. The server acknowledges a write only once it is on the
// medium (directsync), because QEMU's mirror does not forward the guest's flushes.
func serveImage(ctx context.Context, socket, path, format, name string) (*server, error) {
	if err := os.Remove(socket); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("serve disk %s: %w", path, err)
	}
	output := &outputBuffer{}
	c := exec.Command("qemu-nbd", "--socket="+socket, "--format="+format, "--export-name="+name, "--cache=directsync",
		"--discard=unmap", path)
	c.Stdout, c.Stderr = output, output
	if err := c.Start(); err != nil {
		return nil, fmt.Errorf("serve disk %s: %w: install the package qemu-utils", path, err)
	}
	s := &server{process: c.Process, gone: make(chan struct{})}
	go func() { _ = c.Wait(); close(s.gone) }() // the process's output explains any failure
	ctx, cancel := context.WithTimeout(ctx, serverTimeout)
	defer cancel()
	for {
		var d net.Dialer
		var err error
		if s.conn, err = d.DialContext(ctx, "unix", socket); err == nil {
			return s, nil
		}
		select {
		case <-s.gone:
			return nil, fmt.Errorf("serve disk %s: qemu-nbd ended: %s", path, output)
		case <-ctx.Done():
			s.end()
			return nil, fmt.Errorf("serve disk %s: qemu-nbd does not answer: %w", path, err)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// end stops qemu-nbd and waits until nothing can write to the image any more.
func (s *server) end() {
	s.once.Do(func() {
		if s.conn != nil {
			_ = s.conn.Close() // may be closed already
		}
		_ = s.process.Kill() // may have exited already
	})
	<-s.gone
}

// outputBuffer keeps the first 500 bytes of a process's output for error messages.
type outputBuffer struct {
	mu   sync.Mutex
	text []byte
}

func (t *outputBuffer) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, b[:min(len(b), 500-len(t.text))]...)
	return len(b), nil
}

func (t *outputBuffer) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(t.text)
}

func writeMark(path string) error { return atomicfile.Write(path, nil, 0o600) }

// rename durably replaces the file to with the file from. A missing source means that it was already renamed.
func rename(from, to string) error {
	if err := os.Rename(from, to); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	d, err := os.Open(filepath.Dir(to))
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
