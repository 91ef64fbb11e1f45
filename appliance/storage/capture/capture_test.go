package capture

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/vm"
	"bumpless/migrate/qmp"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

const diskBytes = 8 << 20

// rig is a QEMU without a system. Its first disk is raw, and its second qcow2.
type rig struct {
	Instance
	t       *testing.T
	process *exec.Cmd
	test    *qmp.Client
}

func newRig(t *testing.T) *rig {
	dir, err := os.MkdirTemp("", "capture") // the path of a socket must be short
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	r := &rig{Instance: Instance{Monitor: filepath.Join(dir, "qmp")}, t: t}
	args := []string{"-S", "-nodefaults", "-display", "none", "-m", "16",
		"-qmp", "unix:" + r.Monitor + ",server=on,wait=off", "-qmp", "unix:" + dir + "/test,server=on,wait=off"}
	for i, format := range []string{"raw", "qcow2"} {
		d := vm.Disk{Path: filepath.Join(dir, format), Format: format}
		must(t, exec.Command("qemu-img", "create", "-f", format, d.Path, fmt.Sprint(diskBytes)).Run())
		top, err := json.Marshal(d.TopNode(i, vm.DataNode(i)))
		must(t, err)
		args = append(args, "-blockdev", fmt.Sprintf("%s,node-name=%s,file.driver=file,file.filename=%s", format,
			vm.DataNode(i), d.Path), "-blockdev", string(top), "-device",
			fmt.Sprintf("virtio-blk,id=disk%d,drive=d%[1]d", i))
		r.Disks = append(r.Disks, d)
	}
	r.process = exec.Command("sh", append([]string{"-c", `trap "" XFSZ; exec qemu-system-x86_64 "$@"`, "sh"},
		args...)...)
	must(t, r.process.Start())
	t.Cleanup(func() { _ = r.process.Process.Kill(); _ = r.process.Wait() })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for r.test == nil {
		must(t, ctx.Err())
		time.Sleep(10 * time.Millisecond)
		r.test, _ = qmp.Dial(ctx, dir+"/test")
	}
	t.Cleanup(func() { r.test.Close() })
	return r
}

// write fills the second MiB of both disks, as the guest would.
func (r *rig) write(fill int) {
	r.t.Helper()
	for i := range r.Disks {
		line := fmt.Sprintf(`qemu-io -d disk%d/virtio-backend "write -f -P %d 1M 1M"`, i, fill)
		must(r.t, r.test.Execute(r.t.Context(), "human-monitor-command", map[string]string{"command-line": line}, nil))
	}
}

func (r *rig) check(d *Disk, fill byte) {
	r.t.Helper()
	got, want := bytes.Repeat([]byte{0xff}, diskBytes), make([]byte, diskBytes)
	copy(want[1<<20:], bytes.Repeat([]byte{fill}, 1<<20))
	if _, err := d.ReadAt(got, 0); err != nil || d.Bytes != diskBytes || !bytes.Equal(got, want) {
		r.t.Errorf("ReadAt() = %#x, %v; want %#x in the second MiB, and zeros elsewhere", got[1<<20], err, fill)
	}
}

// checkImages checks what the guest has written.
func (r *rig) checkImages(fill byte) {
	r.t.Helper()
	for _, disk := range r.Disks {
		d, err := OpenImage(r.t.Context(), disk, filepath.Dir(r.Monitor))
		must(r.t, err)
		r.check(d, fill)
		d.Close()
	}
}

func (r *rig) checkRemoved() {
	r.t.Helper()
	nodes, err := nodeSizes(r.t.Context(), r.test)
	must(r.t, err)
	for _, part := range []string{"capture", "filter", "scratch"} {
		if _, left := nodes[node(part, 1)]; left {
			r.t.Errorf("QEMU still has the node %s", node(part, 1))
		}
	}
}

func TestCaptureKeepsContentWhileGuestWritesAndMirrorStarts(t *testing.T) {
	r := newRig(t)
	r.write(1)
	v, err := r.Open(t.Context(), "")
	must(t, err)
	if _, err := r.Open(t.Context(), ""); !errors.Is(err, ErrBusy) {
		t.Errorf("a second Open() = %v; want ErrBusy", err)
	}
	must(t, r.Remove(t.Context()))
	target := map[string]any{"driver": "null-co", "node-name": "replica", "size": diskBytes}
	must(t, r.test.Execute(t.Context(), "blockdev-add", target, nil))
	mirror := map[string]any{"job-id": "m", "device": "d1", "target": "replica", "sync": "none",
		"copy-mode": "write-blocking"}
	must(t, r.test.Execute(t.Context(), "blockdev-mirror", mirror, nil))
	r.write(2)
	r.check(v.Disks[0], 1)
	r.check(v.Disks[1], 1)
	v.Close()
	r.checkRemoved()
	r.checkImages(2)
}

func TestFailingScratchFileBreaksTheCaptureButNoWrite(t *testing.T) {
	r := newRig(t)
	first := `qemu-io -d disk1/virtio-backend "write -f -P 1 6M 64k"`
	must(t, r.test.Execute(t.Context(), "human-monitor-command", map[string]string{"command-line": first}, nil))
	v, err := r.Open(t.Context(), "")
	must(t, err)
	defer v.Close()
	// Writes beyond 4 MiB of a file now fail. Of the qcow2 disk, that affects only the scratch file.
	must(t, unix.Prlimit(r.process.Process.Pid, unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: 4 << 20, Max: 4 << 20}, nil))
	line := `qemu-io -d disk1/virtio-backend "write -f -P 2 6M 64k"`
	must(t, r.test.Execute(t.Context(), "human-monitor-command", map[string]string{"command-line": line}, nil))
	b := make([]byte, 4096)
	if _, err := v.Disks[1].ReadAt(b, 6<<20); err == nil {
		t.Error("ReadAt() of a broken capture has succeeded; want an error")
	}
	d, err := OpenImage(t.Context(), r.Disks[1], filepath.Dir(r.Monitor))
	must(t, err)
	defer d.Close()
	if _, err := d.ReadAt(b, 6<<20); err != nil || b[0] != 2 {
		t.Errorf("the image has %#x, %v; want the guest's write", b[0], err)
	}
}

func TestRemoveClearsTheCaptureOfAnEndedProcess(t *testing.T) {
	r := newRig(t)
	_, err := r.Open(t.Context(), "")
	must(t, err)
	inUse.Delete(r.Monitor)
	must(t, r.Remove(t.Context()))
	r.checkRemoved()
	r.write(3)
	r.checkImages(3)
}

func TestOpenImageReportsAWrongFormat(t *testing.T) {
	path := filepath.Join(t.TempDir(), "disk")
	must(t, os.WriteFile(path, make([]byte, 4096), 0o600))
	if _, err := OpenImage(t.Context(), vm.Disk{Path: path, Format: "qcow2"}, os.TempDir()); err == nil ||
		!bytes.Contains([]byte(err.Error()), []byte("not in qcow2 format")) {
		t.Errorf("OpenImage() = %v; want the message of qemu-nbd", err)
	}
}
