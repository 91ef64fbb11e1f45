package nbd

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestServeAnswersQEMU(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", path)
	must(t, err)
	defer l.Close()
	ended, writes := make(chan error, 2), make(chan Request, 8)
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			ended <- errors.Join(Greet(c, 8<<20), Serve(c, func(r Request) ([]byte, error) {
				if r.Command == Write && r.Offset == 0 {
					return nil, ErrNoSpace
				} else if r.Command == Write {
					writes <- r
				}
				return nil, nil
			}))
		}
	}()
	run := func(command string) ([]byte, error) {
		return exec.CommandContext(t.Context(), "qemu-io", "-f", "raw", "-c", command,
			"nbd+unix:///d0?socket="+path).CombinedOutput()
	}
	if out, err := run("write -P 7 4096 3M"); err != nil {
		t.Fatalf("a write: %v: %s", err, out)
	}
	if err := <-ended; err != nil {
		t.Errorf("Serve() = %v after the client has disconnected; want nil", err)
	}
	if r := <-writes; r.Offset != 4096 || !bytes.Equal(r.Data, bytes.Repeat([]byte{7}, MaxData)) {
		t.Errorf("the first request has %d bytes at %d; want MaxData bytes of 7 at 4096", len(r.Data), r.Offset)
	}
	if out, _ := run("write 0 512"); !bytes.Contains(out, []byte("No space left")) {
		t.Errorf("a write that the handler fails: %s; want its error", out)
	}
}

func TestClientUsesQEMUServer(t *testing.T) {
	dir := t.TempDir()
	image, socket := filepath.Join(dir, "image"), filepath.Join(dir, "s")
	must(t, os.WriteFile(image, nil, 0o600))
	must(t, os.Truncate(image, 8<<20))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	server := exec.CommandContext(ctx, "qemu-nbd", "-f", "raw", "-x", "disk", "-k", socket, image)
	must(t, server.Start())
	defer server.Wait()
	c, err := Dial(ctx, socket, "disk")
	for ; err != nil && ctx.Err() == nil; c, err = Dial(ctx, socket, "disk") {
		time.Sleep(10 * time.Millisecond) // the server is not listening yet
	}
	must(t, err)
	defer c.Close()
	_, err = c.Do(ctx, Request{Command: Write, Offset: 1 << 20, Length: 3, Data: []byte("abc")})
	must(t, err)
	data, err := c.ReadAt(ctx, 0, MaxData)
	if err != nil || string(data[1<<20-1:][:5]) != "\x00abc\x00" || c.Size != 8<<20 {
		t.Errorf("ReadAt() = %d bytes, %v of an export of %d bytes; want the write among zeros", len(data), err, c.Size)
	}
	if hole, written := c.IsZero(ctx, 4<<20, 4<<20), c.IsZero(ctx, 0, 4<<20); !hole || written {
		t.Errorf("IsZero() = %v for a hole and %v for a range with data; want true and false", hole, written)
	}
	if _, err := c.ReadAt(ctx, 8<<20, 512); !errors.Is(err, ErrInvalid) {
		t.Errorf("ReadAt() beyond the end = %v; want %v", err, ErrInvalid)
	}
}

type conversation struct {
	io.Reader
	io.Writer
}

func (conversation) Close() error { return nil }

func FuzzServe(f *testing.F) {
	goOption := "\x00\x00\x00\x03IHAVEOPT\x00\x00\x00\x07\x00\x00\x00\x06\x00\x00\x00\x00\x00\x00"
	f.Add([]byte(goOption + "\x25\x60\x95\x13\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00\x01" +
		"\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x02ab"))
	f.Add([]byte("\x00\x00\x00\x03IHAVEOPT\x00\x00\x00\x02\x00\x00\x00\x00"))
	f.Add([]byte("\x00\x00\x00\x03IHAVEOPT\x00\x00\x00\x07\xff\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, b []byte) {
		var out bytes.Buffer
		c := conversation{bytes.NewReader(b), &out}
		if Greet(c, 1<<20) == nil {
			_ = Serve(c, func(r Request) ([]byte, error) { // any result is fine
				if r.Command == Write && len(r.Data) != int(r.Length) || len(r.Data) > MaxData {
					t.Errorf("a request of length %d has %d bytes", r.Length, len(r.Data))
				}
				return nil, nil
			})
		}
		if out.Len() > 128+2*len(b) {
			t.Errorf("%d bytes are answered with %d", len(b), out.Len())
		}
	})
}

func FuzzClient(f *testing.F) {
	f.Add(encodeReply(1, []byte("data"), 0))
	f.Add(encodeReply(1, nil, ErrIO))
	f.Add(appendOptionReply([]byte(greeting+"\x00\x03"), optStructured, repAck, nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _ = negotiate(conversation{bytes.NewReader(b), io.Discard}, "disk") // any result is fine
		one := &call{done: make(chan struct{})}
		c := &Client{pending: map[uint64]*call{1: one}}
		for in := bufio.NewReader(bytes.NewReader(b)); c.receive(in) == nil; {
		}
		if len(one.data) > len(b) {
			t.Errorf("a reply of %d bytes has %d bytes of data", len(b), len(one.data))
		}
	})
}
