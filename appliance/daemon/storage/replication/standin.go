package replication

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/api"
	"bumpless/appliance/daemon/service"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/vm"
	"bumpless/ha/replicated"
	"bumpless/migrate/nbd"
)

// Names of the files of a mirror in its instance's directory. They survive the daemon, but not the instance.
const (
	journalFile = "replica.json"
	// completeFile exists while the replica has every write that the guest has completed. It is removed before the
	// first write is refused, which works even if the file system is full.
	completeFile = "replica.complete"
)

// journal is what a new daemon needs to know to continue a mirror.
type journal struct {
	// Nodes lists the block nodes that have a job, and Disks describes them.
	Nodes []string           `json:"nodes"`
	Disks []api.MirroredDisk `json:"disks"`
	// Host has the replica, with the lineage Lineage.
	Host    string  `json:"host"`
	Lineage lineage `json:"lineage"`
	// Compared is true if the replica differs from the disks only in the blocks that the jobs have recorded.
	Compared bool `json:"compared"`
	// Differs is whether the instance's last scrub or comparison has left differing blocks. It is nil before the first.
	Differs *bool `json:"differs,omitempty"`
	// ReportedAt is replicated.Writer.ReportedAt.
	ReportedAt uint64 `json:"reported_at"`
}

// differs returns the value that Replica.Differs should have in the guest's state g.
func (j journal) differs(g replicated.Guest) bool {
	if j.Differs == nil {
		return g.Replica.Differs
	}
	return *j.Differs
}

// loadJournal returns the journal in an instance's directory. It is empty if there is none.
func loadJournal(dir string) journal {
	if j := load[journal](filepath.Join(dir, journalFile)); j != nil && len(j.Nodes) == len(j.Disks) {
		return *j
	}
	return journal{}
}

// removeComplete removes the completeFile of an instance, if it exists.
func removeComplete(dir string) error {
	if err := os.Remove(filepath.Join(dir, completeFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// tryLock locks an instance's directory, unless it is locked. The process that has the lock may answer the mirror jobs.
// Closing the file unlocks it.
func tryLock(dir string) (*os.File, error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// listen serves the connections to the socket of a mirror job, one at a time, until ctx ends.
func listen(ctx context.Context, running *sync.WaitGroup, socket string, serve func(net.Conn)) error {
	l, err := nbd.Listen(socket)
	if err != nil {
		return err
	}
	l.SetUnlinkOnClose(false) // the path may belong to the next server by then
	context.AfterFunc(ctx, func() { _ = l.Close() })
	running.Go(func() {
		for ctx.Err() == nil {
			if conn, err := l.Accept(); err == nil {
				serve(conn)
			} else {
				clock.Pause(ctx, standInPoll) // for example, no file descriptor was free
			}
		}
	})
	return nil
}

// standInPoll is the interval at which StandIn checks whether the daemon serves an instance.
const standInPoll = 100 * time.Millisecond

// StandIn answers the mirror jobs of this host's instances whenever no daemon does, until ctx ends. It runs in the
// holder, which outlives the daemon.
//
// An instance that may run without a lease goes on without its replica, and QEMU records the blocks that it writes. The
// writes of any other instance wait, until a daemon is back or the instance is killed at the end of the lease.
func StandIn(ctx context.Context, runDir string) {
	store := &vm.Store{RunDir: runDir}
	service.ForEach(ctx, standInPoll, func() (dirs []string) {
		entries, _ := os.ReadDir(store.Root()) // without the directory, there are no instances
		for _, e := range entries {
			if _, err := os.Lstat(filepath.Join(store.Root(), e.Name(), journalFile)); err == nil {
				dirs = append(dirs, e.Name())
			}
		}
		return dirs
	}, func(ctx context.Context, base string) {
		if guest, epoch, ok := vm.ParseDir(base); ok {
			standIn(ctx, store, guest, epoch)
		}
	})
}

// standIn waits until the mirror of one instance has ended or hangs. It then answers the instance's mirror jobs until a
// daemon has taken its lock.
func standIn(ctx context.Context, store *vm.Store, guest string, epoch uint64) {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	dir := store.Dir(guest, epoch)
	borrowed := borrow(ctx, dir)
	var mu sync.Mutex // guards the lock, and changes of borrowed
	// locked calls do with the lock. It ends the stand-in if a daemon has the lock, or if do fails.
	locked := func(do func() error) error {
		mu.Lock()
		defer mu.Unlock()
		var lock *os.File
		var err error
		if len(borrowed.fds) == 0 {
			lock, err = tryLock(dir)
		}
		if err == nil {
			err = do()
		}
		if lock != nil {
			lock.Close()
		}
		if err != nil {
			cancel()
		}
		return err
	}
	write := func(ctx context.Context, _ nbd.Request) error {
		for !store.Instance(guest, epoch).RunsIsolated {
			if !clock.Pause(ctx, standInPoll) {
				return ctx.Err()
			}
		}
		if err := locked(func() error { return removeComplete(dir) }); err != nil {
			return err
		}
		// Under a borrowed lock, a daemon may have removed the marker and found the completeFile in the meantime.
		if !store.Instance(guest, epoch).RunsIsolated {
			return errors.New("the instance needs a lease again") // QEMU connects again, and repeats the write
		}
		return nbd.ErrIO
	}
	err := locked(func() (err error) {
		j := loadJournal(dir)
		for i, node := range j.Nodes {
			err = errors.Join(err, listen(ctx, &running, store.ReplicaSocket(guest, epoch, node), func(conn net.Conn) {
				_ = serveJob(ctx, conn, j.Disks[i].Bytes, write) // QEMU connects again
			}))
		}
		return err
	})
	borrowed.takeOver(ctx)
	mu.Lock()
	borrowed.close()
	mu.Unlock()
	for err == nil && clock.Pause(ctx, standInPoll/5) {
		err = locked(func() error { return nil })
	}
}
