package replication

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/migrate/nbd"
	"bumpless/migrate/qemu"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

const diskBytes = 8 << 20

// storage starts qemu-storage-daemon with one disk, d0, and returns the paths of its QMP and NBD sockets.
func storage(t *testing.T, dir string) (monitor, disk string) {
	t.Helper()
	image := filepath.Join(dir, "disk")
	must(t, os.WriteFile(image, nil, 0o600))
	must(t, os.Truncate(image, diskBytes))
	monitor, disk = filepath.Join(dir, "qmp"), filepath.Join(dir, "nbd")
	node, err := json.Marshal(map[string]any{
		"driver":    "raw",
		"node-name": "d0",
		"file":      map[string]any{"driver": "file", "filename": image},
	})
	must(t, err)
	c := exec.Command("qemu-storage-daemon", "--chardev", "socket,path="+monitor+",server=on,wait=off,id=c",
		"--monitor", "chardev=c", "--blockdev", string(node),
		"--nbd-server", "addr.type=unix,addr.path="+disk, "--export", "type=nbd,id=e,node-name=d0,name=d0,writable=on")
	c.Stderr = os.Stderr
	must(t, c.Start())
	t.Cleanup(func() { _ = c.Process.Kill(); _ = c.Wait() })
	for end := time.Now().Add(20 * time.Second); ; time.Sleep(20 * time.Millisecond) {
		if conn, err := net.Dial("unix", disk); err == nil {
			conn.Close()
			return monitor, disk
		} else if time.Now().After(end) {
			t.Fatal(err)
		}
	}
}

// The other host is lost while the guest is writing. The writes must wait without failing, and QEMU must survive.
// Once the replica is marked out of sync, the writes complete and the mirror can be ended.
func TestWritesWaitForLostHostThenContinue(t *testing.T) {
	dir, err := os.MkdirTemp("", "rp") // a socket path is limited to 108 bytes
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	monitor, disk := storage(t, dir)
	copied := filepath.Join(dir, "copy")
	must(t, os.WriteFile(copied, nil, 0o600))
	must(t, os.Truncate(copied, diskBytes))

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	l, err := nbd.Listen(filepath.Join(dir, "d0.sock"))
	must(t, err)
	var lost atomic.Bool
	broken := make(chan error, 1000)
	servers := make(chan *server, 100)
	target := &target{
		listener: l,
		size:     diskBytes,
		stage:    api.DiskBegin,
		broken:   func(err error) { broken <- err },
		open: func(ctx context.Context, _ string) (rpc.ByteStream, error) {
			if lost.Load() {
				return rpc.ByteStream{}, errors.New("its power is off")
			}
			s, err := serveImage(ctx, filepath.Join(dir, "copy.sock"), copied, "raw", "d0")
			if err != nil {
				return rpc.ByteStream{}, err
			}
			servers <- s
			return rpc.ByteStream{ReadWriteCloser: s.conn}, nil
		},
	}
	go target.serve()
	defer target.end()

	do := func(f func(r *qemu.Replicator) error) {
		t.Helper()
		r, err := qemu.NewReplicator(ctx, monitor)
		must(t, err)
		defer r.Close()
		must(t, f(r))
	}
	until := func(so func(r *qemu.Replicator) (bool, error)) {
		t.Helper()
		for done := false; !done; time.Sleep(10 * time.Millisecond) {
			do(func(r *qemu.Replicator) (err error) { done, err = so(r); return err })
		}
	}
	nodes := []string{"d0"}
	do(func(r *qemu.Replicator) error { return r.Begin(ctx, "d0", l.Addr().String()) })
	until(func(r *qemu.Replicator) (bool, error) { all, _, err := r.Copied(ctx, nodes); return all, err })
	target.bound.Store(true)
	do(func(r *qemu.Replicator) error { return r.Bind(ctx, nodes) })
	until(func(r *qemu.Replicator) (bool, error) { return r.Bound(ctx, nodes) })

	write := func(depth, count int) *exec.Cmd {
		c := exec.CommandContext(ctx, "qemu-img", "bench", "-w", "--pattern=7", "-t", "none", "-f", "raw", "-s", "4096",
			"-d", fmt.Sprint(depth), "-c", fmt.Sprint(count), "nbd+unix:///d0?socket="+disk)
		must(t, c.Start())
		return c
	}
	must(t, write(1, 20).Wait())
	same(t, filepath.Join(dir, "disk"), copied)

	guest := write(8, 2000)
	time.Sleep(100 * time.Millisecond)
	lost.Store(true)
	for len(servers) > 0 {
		(<-servers).end()
	}
	began := time.Now()
	select {
	case <-broken:
	case <-ctx.Done():
		t.Fatal("the loss of the other host was not reported")
	}
	if waited := time.Since(began); waited > syncTimeouts.lost+2*time.Second {
		t.Errorf("the other host is given up after %v; want %v", waited, syncTimeouts.lost)
	}
	target.drop()
	must(t, guest.Wait())
	do(func(r *qemu.Replicator) error { return r.End(ctx) })
	must(t, write(1, 20).Wait())
}

func same(t *testing.T, a, b string) {
	t.Helper()
	if out, err := exec.Command("cmp", a, b).CombinedOutput(); err != nil {
		t.Errorf("the replica differs after acknowledged writes: %v: %s", err, out)
	}
}
