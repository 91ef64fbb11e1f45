package qemu

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"bumpless/migrate/nbd"
	"bumpless/migrate/timeout"
)

// QEMU's real block layer must survive errors of the server, and the end of a job, while a guest keeps writing.
func TestReplicatorSurvivesErrorsAndEndsWhileTheGuestWrites(t *testing.T) {
	const size = 16 << 20
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	await := func(what string, condition func() (bool, error)) {
		t.Helper()
		check(timeout.Poll(ctx, 5*time.Millisecond, what, condition))
	}
	dir, err := os.MkdirTemp("", "mirror") // a socket's path is limited to 108 bytes
	check(err)
	defer os.RemoveAll(dir)
	path := func(name string) string { return filepath.Join(dir, name) }
	check(os.WriteFile(path("image"), make([]byte, size), 0o600))
	start := func(program string, args ...string) {
		c := exec.CommandContext(ctx, program, args...)
		check(c.Start())
		t.Cleanup(func() { _ = c.Wait() }) // the context has killed it
	}
	start("qemu-storage-daemon", "--blockdev", "driver=raw,node-name=d0,file.driver=file,file.filename="+path("image"),
		"--nbd-server", "addr.type=unix,addr.path="+path("guest"), "--export", "type=nbd,id=e,node-name=d0,writable=on",
		"--chardev", "socket,server=on,wait=on,id=c,path="+path("qmp"), "--monitor", "chardev=c")
	var r *Replicator
	await("QEMU was starting", func() (bool, error) {
		r, err = NewReplicator(ctx, path("qmp"))
		return err == nil, nil
	})
	defer r.Close()
	nodes := []string{"d0"}
	if unwritten, err := r.Unwritten(ctx, nodes); err != nil || !unwritten {
		t.Errorf("Unwritten() = %v, %v before the first write; want true", unwritten, err)
	}
	start("qemu-img", "bench", "-w", "-c", "100000000", "-d", "12", "-s", "1536", "-S", "2048", "-f", "raw",
		"nbd+unix:///d0?socket="+path("guest"))
	// The writer stands for a guest's device, so it must have connected before a job ends. See End.
	await("the guest was starting to write", func() (bool, error) {
		unwritten, err := r.Unwritten(ctx, nodes)
		return !unwritten, err
	})

	l, err := nbd.Listen(path("replica"))
	check(err)
	defer l.Close()
	var refusing atomic.Bool
	go func() {
		for c, err := l.Accept(); err == nil && nbd.Greet(c, size) == nil; c, err = l.Accept() {
			_ = nbd.Serve(c, func(r nbd.Request) ([]byte, error) { // each job connects once
				if time.Sleep(time.Millisecond); refusing.Load() && r.Command != nbd.Flush {
					return nil, nbd.ErrIO
				}
				return nil, nil
			})
		}
	}()
	for range 10 {
		refusing.Store(true)
		check(r.Start(ctx, "d0", path("replica")))
		await("the job was stopping", func() (bool, error) {
			jobs, err := r.Jobs(ctx, nodes)
			return len(jobs.Stopped) == 1 && !jobs.Synced, err
		})
		refusing.Store(false)
		check(r.End(ctx))
	}
	if jobs, err := r.Jobs(ctx, nodes); err != nil || len(jobs.Ended) != 1 {
		t.Errorf("Jobs() = %+v, %v after End; want no job", jobs, err)
	}
}
