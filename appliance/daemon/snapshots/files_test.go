package snapshots

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"bumpless/appliance/api"
	"bumpless/appliance/vm"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newFolders(t *testing.T, format string) (folders, api.SnapshotFile) {
	d := vm.Disk{Path: filepath.Join(t.TempDir(), "a,b.img"), Format: format, Local: true}
	return folders{"g", []vm.Disk{d}}, api.SnapshotFile{Disk: d.Path, Name: "v1.0", AtMs: 7}
}

func wantKept(t *testing.T, f folders, want ...string) []api.SnapshotFile {
	t.Helper()
	l, err := f.list()
	var got []string
	for _, s := range l.Kept {
		got = append(got, s.Name)
	}
	if slices.Sort(got); err != nil || !slices.Equal(got, want) {
		t.Fatalf("list() = %q, %v; want %q", got, err, want)
	}
	return l.Kept
}

func TestSnapshotCoversAllDisksOrNone(t *testing.T) {
	f, s := newFolders(t, "raw")
	full := errors.New("the disk is full")
	err := f.create([]api.SnapshotFile{s, s}, func(i int, _ *sparseFile) error { return []error{nil, full}[i] })
	if left, _ := os.ReadDir(f.dir(s.Disk)); !errors.Is(err, full) || len(left) > 0 {
		t.Errorf("create() = %v and left %v; want %v and no file", err, left, full)
	}
}

func TestRemovedSnapshotDoesNotReturn(t *testing.T) {
	f, s := newFolders(t, "raw")
	must(t, f.create([]api.SnapshotFile{s}, func(int, *sparseFile) error { return f.remove(s) }))
	wantKept(t, f)
	s.AtMs++ // a new snapshot with the same name
	must(t, f.create([]api.SnapshotFile{s}, func(int, *sparseFile) error { return nil }))
	wantKept(t, f, s.Name)
}

func TestAnotherHostCannotNameAnyPath(t *testing.T) {
	f, good := newFolders(t, "raw")
	for _, s := range []api.SnapshotFile{good, {Disk: "/etc/passwd", Name: "a"}, {Disk: good.Disk, Name: "a/../../b"}} {
		if got := f.valid(s); got != (s == good) {
			t.Errorf("valid(%+v) = %v", s, got)
		}
	}
}

// cutStream breaks after some bytes.
type cutStream struct {
	net.Conn
	left int
}

func (c *cutStream) Write(b []byte) (int, error) {
	if c.left -= len(b); c.left < 0 {
		return 0, errors.Join(io.ErrClosedPipe, c.Close())
	}
	return c.Conn.Write(b)
}

func TestSnapshotIsSentCompletelyOrNotAtAll(t *testing.T) {
	content := make([]byte, 3<<20+512)
	copy(content[1<<20-2:], "first")
	copy(content[3<<20:], "last")
	for _, c := range []struct {
		name        string
		limit, data int
		want        string
	}{
		{"the zeros are not sent", 3 * blockBytes, 0, ""},
		{"the link breaks", 2 * blockBytes, 0, "closed pipe"},
		{"the receiver has no room", 3 * blockBytes, 1 << 60, "must stay free"},
	} {
		f, s := newFolders(t, "raw")
		here, there := net.Pipe()
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			receive(there, f, api.SendSnapshotRequest{SnapshotFile: s, Bytes: int64(len(content)), DataBytes: int64(c.data)})
		}()
		err := sendBlocks(t.Context(), &cutStream{here, c.limit}, bytes.NewReader(content), int64(len(content)), func(int) {})
		<-ended
		got, missing := os.ReadFile(f.path(s, dataSuffix))
		if c.want == "" && (err != nil || !bytes.Equal(got, content)) {
			t.Errorf("%s: sendBlocks() = %v, and %d bytes arrived; want the content", c.name, err, len(got))
		}
		if c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want) || missing == nil) {
			t.Errorf("%s: sendBlocks() = %v, and %d bytes arrived; want %q and no file", c.name, err, len(got), c.want)
		}
	}
}

func TestVendorsSnapshotsAreImportedOnce(t *testing.T) {
	f, _ := newFolders(t, "qcow2")
	d := f.disks[0]
	c := exec.Command("sh", "-ec", `qemu-img create -q -f qcow2 "$0" 1M
		qemu-io -c "write -P 7 0 512" "$0"; qemu-img snapshot -c "as delivered" "$0"
		qemu-io -c "write -P 8 0 512" "$0"; qemu-img snapshot -c 2024/1 "$0"; qemu-io -c "write -P 9 0 512" "$0"`, d.Path)
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("make the image: %v: %s", err, out)
	}
	tool := closedImages("qemu-img")
	must(t, tool.importFrom(t.Context(), f, d))
	for _, s := range wantKept(t, f, "as-delivered", "s2-2024-1") {
		b, err := os.ReadFile(f.path(s, dataSuffix))
		if want := map[string]byte{"as-delivered": 7, "s2-2024-1": 8}[s.Name]; err != nil || len(b) != 1<<20 || b[0] != want {
			t.Errorf("snapshot %s starts with %.1x, %v; want %x", s.Name, b, err, want)
		}
		must(t, f.remove(s))
	}
	must(t, tool.importFrom(t.Context(), f, d))
	wantKept(t, f)
}

func FuzzReceiveBlocks(f *testing.F) {
	f.Add([]byte("\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x02ab" + strings.Repeat("\x00", 12)))
	f.Fuzz(func(t *testing.T, stream []byte) {
		var disk [1024]byte
		_ = receiveBlocks(bytes.NewReader(stream), int64(len(disk)), func(block []byte, offset int64) error {
			if copy(disk[offset:], block) != len(block) {
				t.Errorf("a block of %d bytes at offset %d lies outside the disk", len(block), offset)
			}
			return nil
		})
	})
}
