package nbd

import (
	"bytes"
	"context"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// QEMU's own NBD client can write and flush, and its reads are rejected.
func TestDiscardServesQEMU(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	ended := make(chan error, 2)
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			ended <- Discard(c, 1<<20)
			c.Close()
		}
	}()
	run := func(command string) (string, error) {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		out, err := exec.CommandContext(ctx, "qemu-io", "-t", "none", "-f", "raw", "-c", command,
			"nbd+unix:///d0?socket="+path).CombinedOutput()
		return string(out), err
	}
	if out, err := run("write -f -P 7 4096 65536"); err != nil {
		t.Errorf("a write: %v: %s", err, out)
	}
	if err := <-ended; err != nil {
		t.Errorf("Discard() = %v when the client has ended; want nil", err)
	}
	if out, err := run("read 0 512"); err == nil {
		t.Errorf("a read succeeded; want an error: %s", out)
	}
}

type conversation struct {
	io.Reader
	io.Writer
}

func FuzzDiscard(f *testing.F) {
	goOption := "\x00\x00\x00\x03IHAVEOPT\x00\x00\x00\x07\x00\x00\x00\x06\x00\x00\x00\x00\x00\x00"
	f.Add([]byte(goOption + "\x25\x60\x95\x13\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x01" +
		"\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x02ab"))
	f.Add([]byte("\x00\x00\x00\x03IHAVEOPT\x00\x00\x00\x02\x00\x00\x00\x00"))
	f.Add([]byte("\x00\x00\x00\x03IHAVEOPT\x00\x00\x00\x07\xff\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, b []byte) {
		var out bytes.Buffer
		_ = Discard(conversation{bytes.NewReader(b), &out}, 1<<20) // any result is fine as long as it does not panic
		if out.Len() > 64+64*len(b) {
			t.Errorf("%d bytes are answered with %d", len(b), out.Len())
		}
	})
}
