package diskimage

import (
	"bytes"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/host/sparse"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// file creates an image file and returns its path and description.
func file(t *testing.T, name string, content []byte) (string, api.Image) {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	must(t, os.WriteFile(path, content, 0o600))
	hash, err := Hash(path, func(int64) {})
	must(t, err)
	return path, api.Image{Name: name, SHA256: hash, Bytes: int64(len(content)), Format: "raw"}
}

// send uploads a file to a store. If limit is not 0, the connection breaks after that many bytes.
func send(t *testing.T, s *Store, path string, i api.Image, limit int64) (sent int64, err error) {
	t.Helper()
	read, err := s.Take(i)
	if err != nil {
		return 0, err
	}
	ours, theirs := net.Pipe()
	done := make(chan struct{})
	go func() { read(theirs); theirs.Close(); close(done) }()
	to := io.ReadWriteCloser(ours)
	if limit > 0 {
		to = &broken{ours, limit}
	}
	err = Send(to, i, path, func(n int64) { sent = n })
	ours.Close()
	<-done
	return sent, err
}

// broken is a connection whose writes fail after a given number of bytes.
type broken struct {
	net.Conn
	left int64
}

func (b *broken) Write(p []byte) (int, error) {
	if b.left -= int64(len(p)); b.left < 0 {
		return 0, io.ErrClosedPipe
	}
	return b.Conn.Write(p)
}

func TestInterruptedUploadResumes(t *testing.T) {
	path, i := file(t, "debian", bytes.Repeat([]byte("0123456789abcdef"), 320<<10))
	s := &Store{Dir: t.TempDir()}
	if _, err := send(t, s, path, i, sparse.ChunkBytes+512<<10); err == nil {
		t.Fatal("an upload over a broken connection succeeded; want an error")
	}
	if list, err := s.List(); err != nil || len(list) != 0 {
		t.Errorf("List() with half an image = %v, %v; want none", list, err)
	}
	have, err := os.Stat(s.part(i))
	must(t, err)
	if have.Size() == 0 {
		t.Fatal("the store did not keep the partial upload")
	}
	if _, err := send(t, s, path, i, i.Bytes-have.Size()+100); err != nil { // the limit allows only the missing bytes
		t.Fatal(err)
	}
	got, err := s.Get("debian")
	must(t, err)
	if hash, err := Hash(s.Path(got), func(int64) {}); err != nil || hash != i.SHA256 {
		t.Errorf("the file has the hash %s, %v; want %s", hash, err, i.SHA256)
	}
}

func TestCorruptUploadIsDiscarded(t *testing.T) {
	path, i := file(t, "debian", []byte("an image"))
	i.SHA256 = strings.Repeat("0", 64)
	s := &Store{Dir: t.TempDir()}
	if _, err := send(t, s, path, i, 0); err == nil || !strings.Contains(err.Error(), "copy it again") {
		t.Errorf("a file with another hash: %v; want it refused", err)
	}
	if left, _ := filepath.Glob(filepath.Join(s.Dir, "*")); len(left) != 0 {
		t.Errorf("left behind: %v", left)
	}
}

func TestTakeRejectsInvalidUploads(t *testing.T) {
	path, i := file(t, "debian", []byte("an image"))
	s := &Store{Dir: t.TempDir()}
	if _, err := send(t, s, path, i, 0); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name   string
		change func(*api.Image)
		want   string
	}{
		{"a name with a path", func(i *api.Image) { i.Name = "../x" }, "not a valid image name"},
		{"no hash", func(i *api.Image) { i.SHA256 = "x" }, "SHA-256"},
		{"another format", func(i *api.Image) { i.Format = "vmdk" }, "raw or qcow2"},
		{"more than there is room for",
			func(i *api.Image) { i.Name, i.SHA256, i.Bytes = "big", strings.Repeat("1", 64), 1<<60 }, "MiB are free"},
		{"another image of that name", func(i *api.Image) { i.SHA256 = strings.Repeat("1", 64) },
			"another image is named"},
	} {
		i := i
		c.change(&i)
		if _, err := s.Take(i); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: Take() = %v; want %q in it", c.name, err, c.want)
		}
	}
	must(t, s.Remove("debian"))
	if left, _ := filepath.Glob(filepath.Join(s.Dir, "*")); len(left) != 0 {
		t.Errorf("files after Remove() = %v; want none", left)
	}
}
