package replication

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"bumpless/migrate/nbd"
)

func TestStandInTakesTheConnectionsAndTheLockOfADaemonThatHangs(t *testing.T) {
	dir, err := os.MkdirTemp("", "loan") // a socket's path is limited to 108 bytes
	must(t, err)
	defer os.RemoveAll(dir)
	lock, err := tryLock(dir)
	must(t, err)
	jobs, err := nbd.Listen(filepath.Join(dir, "job"))
	must(t, err)
	defer jobs.Close()
	qemu, err := net.Dial("unix", filepath.Join(dir, "job"))
	must(t, err)
	defer qemu.Close()
	job, err := jobs.AcceptUnix()
	must(t, err)
	defer job.Close()
	_, err = qemu.Write([]byte("a write"))
	must(t, err)

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	wake, taken, calls := make(chan struct{}), make(chan bool, 1), 0
	must(t, listen(ctx, &running, filepath.Join(dir, loanSocket), func(c net.Conn) {
		defer c.Close()
		taken <- lendOn(ctx, c.(*net.UnixConn), func() []syscall.Conn {
			if calls++; calls == 2 {
				<-wake
			}
			return []syscall.Conn{lock, job}
		})
	}))
	l := borrow(ctx, dir)
	close(wake)
	if l.takeOver(ctx); !<-taken {
		t.Error("the daemon has not learned that it was replaced")
	}
	if _, err := qemu.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("QEMU's Read() = %v; want the end of the connection", err)
	}
	lock.Close()
	if _, err := tryLock(dir); err == nil {
		t.Fatal("a new mirror gets the lock while the stand-in has it")
	}
	l.close()
	lock, err = tryLock(dir)
	must(t, err)
	lock.Close()
}
