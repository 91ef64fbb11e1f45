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

// server is a qemu-nbd for one image and one connection.
type server struct {
	process *os.Process
	gone    chan struct{}
	conn    net.Conn
	once    sync.Once
}

// serverWait is for qemu-nbd to open an image.
const serverWait = 5 * time.Second

// serveImage answers a write when it has reached the medium (directsync): the guest's host does
// not pass its flushes on, as QEMU's mirror does not.
func serveImage(ctx context.Context, socket, path, format, name string) (*server, error) {
	if err := os.Remove(socket); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("serve disk %s: %w", path, err)
	}
	said := &tail{}
	c := exec.Command("qemu-nbd", "--socket="+socket, "--format="+format, "--export-name="+name, "--cache=directsync", "--discard=unmap", path)
	c.Stdout, c.Stderr = said, said
	if err := c.Start(); err != nil {
		return nil, fmt.Errorf("serve disk %s: %w: install the package qemu-utils", path, err)
	}
	s := &server{process: c.Process, gone: make(chan struct{})}
	go func() { _ = c.Wait(); close(s.gone) }() // what it said tells why
	ctx, cancel := context.WithTimeout(ctx, serverWait)
	defer cancel()
	for {
		var d net.Dialer
		var err error
		if s.conn, err = d.DialContext(ctx, "unix", socket); err == nil {
			return s, nil
		}
		select {
		case <-s.gone:
			return nil, fmt.Errorf("serve disk %s: qemu-nbd ended: %s", path, said)
		case <-ctx.Done():
			s.end()
			return nil, fmt.Errorf("serve disk %s: qemu-nbd does not answer: %w", path, err)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// end returns when nothing writes to the image any more.
func (s *server) end() {
	s.once.Do(func() {
		if s.conn != nil {
			_ = s.conn.Close() // it may have ended
		}
		_ = s.process.Kill() // as may the process
	})
	<-s.gone
}

// tail keeps the first words of a process, for an error.
type tail struct {
	mu   sync.Mutex
	text []byte
}

func (t *tail) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, b[:min(len(b), 500-len(t.text))]...)
	return len(b), nil
}

func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(t.text)
}

func writeMark(path string) error { return atomicfile.Write(path, nil, 0o600) }

// rename one file over another, so that it lasts; one that is not there was renamed before.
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
