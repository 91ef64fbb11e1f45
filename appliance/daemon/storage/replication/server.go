package replication

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"sync"
	"time"

	"bumpless/appliance/vm"
	"bumpless/migrate/nbd"
)

// server is a qemu-nbd process that serves one image over one connection. The process exits with the connection.
type server struct {
	*nbd.Client
	process *os.Process
	gone    chan struct{}
}

// serverTimeout is the timeout for qemu-nbd to open an image.
const serverTimeout = 15 * time.Second

// serveImage starts qemu-nbd for an image and connects to it. The server acknowledges a write only once it is on the
// medium (directsync), because QEMU's mirror does not forward the guest's flushes. QEMU's lock on the image keeps the
// server from starting while another one, or a guest, can still write to it.
func serveImage(ctx context.Context, socket string, d vm.Disk) (*server, error) {
	if err := os.Remove(socket); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("serve disk %s: %w", d.Path, err)
	}
	output := &outputBuffer{}
	c := exec.Command("qemu-nbd", "--socket="+socket, "--format="+d.Format, "--export-name=disk", "--cache=directsync",
		"--discard=unmap", d.Path)
	c.Stdout, c.Stderr = output, output
	if err := c.Start(); err != nil {
		return nil, fmt.Errorf("serve disk %s: %w: install the package qemu-utils", d.Path, err)
	}
	s := &server{process: c.Process, gone: make(chan struct{})}
	go func() { _ = c.Wait(); close(s.gone) }() // the process's output explains any failure
	ctx, cancel := context.WithTimeout(ctx, serverTimeout)
	defer cancel()
	for {
		var err error
		if s.Client, err = nbd.Dial(ctx, socket, "disk"); err == nil {
			return s, nil
		}
		select {
		case <-s.gone:
			return nil, fmt.Errorf("serve disk %s: qemu-nbd ended: %s", d.Path, output)
		case <-ctx.Done():
			s.end()
			return nil, fmt.Errorf("serve disk %s: qemu-nbd does not answer: %w", d.Path, err)
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// end stops qemu-nbd and waits until it can no longer write to the image. It blocks while the file system does.
func (s *server) end() {
	_ = s.process.Kill() // may have exited already
	if s.Client != nil {
		s.Close()
	}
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
