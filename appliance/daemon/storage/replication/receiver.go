package replication

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster/loop"
	"bumpless/appliance/daemon/service"
	"bumpless/appliance/storage/diskmark"
	"bumpless/appliance/vm"
	"bumpless/ha/replicated"
)

// ReceiverDeps are the dependencies of a Receiver.
type ReceiverDeps struct {
	Log        *slog.Logger
	Self       string
	Config     *config.Live
	Hypervisor Hypervisor
	State      func() replicated.State
	Await      loop.AwaitFunc
	BootIndex  func() uint64 // see agent.Summary.BootIndex
}

// Receiver stores the disk replicas of guests that run on other hosts.
type Receiver struct {
	ReceiverDeps
	slots sync.Map // guest's name -> *slot
}

// NewReceiver returns a Receiver. It panics if a dependency is missing.
func NewReceiver(d ReceiverDeps) *Receiver { return &Receiver{ReceiverDeps: service.Require(d)} }

// slot is the state of one guest's images on this host. Work on one guest never waits for another guest's slot.
type slot struct {
	// taken is the epoch of the last instance that has taken the images over in a move.
	taken atomic.Uint64
	// mirror is the last mirror of the guest on this host.
	mirror atomic.Pointer[mirror]
	// inherited is the receipt that Release has found for the next instance. The instance's mirror removes it.
	inherited atomic.Pointer[receipt]
	// left is a receipt that has no file. Release leaves one, which stays valid if the instance never writes. So does
	// the mirror of a guest that has moved.
	left atomic.Pointer[receipt]

	turn    chan struct{} // locks session, and is held during I/O
	session *session      // the open images, or nil
}

func (p *Receiver) slot(guest string) *slot {
	s, _ := p.slots.LoadOrStore(guest, &slot{turn: make(chan struct{}, 1)})
	return s.(*slot)
}

// do calls work with the slot locked, once the mirror of an earlier instance on this host has ended. If ctx ends first,
// do returns, and work that has begun goes on.
func (s *slot) do(ctx context.Context, work func() error) error {
	if m := s.mirror.Load(); m != nil {
		select {
		case <-m.done:
		case <-ctx.Done():
			return errors.New("an instance of the guest still uses the images")
		}
	}
	busy := errors.New("the guest's images are busy: their file system hangs, or a resynchronisation is being undone")
	select {
	case s.turn <- struct{}{}:
	case <-ctx.Done():
		return busy
	}
	result := make(chan error, 1)
	go func() {
		defer func() { <-s.turn }()
		result <- work()
	}()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return busy
	}
}

const (
	// stateWait is how long a request waits for this host's cluster state to allow it. The sender learns of a change a
	// moment before or after this host does.
	stateWait = 1500 * time.Millisecond
	statePoll = 2 * time.Millisecond
)

// admit returns the cluster state once it is as new as index and lets host write to the replica. That host must run
// the guest's instance with the given epoch. This host may have an instance only if it waits for a move.
func (p *Receiver) admit(ctx context.Context, host, guest string, epoch, index uint64) (replicated.State, error) {
	ctx, cancel := context.WithTimeout(ctx, stateWait)
	defer cancel()
	var s replicated.State
	var why string
	admitted := p.Await(ctx, func(newest replicated.State) bool {
		s = newest
		g, move := s.Guests[guest], s.Moves[guest]
		_, here := g.MayRun[p.Self]
		switch {
		case s.Index < index:
			why = "its cluster state is behind"
		case g.Owner != host || g.Instance != epoch:
			why = "the guest does not run there"
		case here && (move.To != p.Self || move.Epoch == p.slot(guest).taken.Load()):
			why = "the guest may run here"
		case s.MayHaveArrived(guest, p.Self, p.BootIndex()):
			why = "the guest may have run here during its move"
		default:
			return true
		}
		return false
	})
	if !admitted {
		return s, api.Refusef(replicated.Stale, "host %s accepts no replica of guest %s's disks from host %s: %s",
			p.Self, guest, host, why)
	}
	return s, nil
}

// Open handles api.PeerOpenReplica. It returns the function that serves the link.
func (p *Receiver) Open(ctx context.Context, host string, r api.ReplicaRequest) (func(io.ReadWriteCloser), error) {
	spec, known := p.Hypervisor.Spec(r.Guest)
	if !known || len(r.Disks) == 0 || len(r.Disks) > replicated.MaxDisks {
		return nil, api.Refusef(replicated.NotFound, "host %s knows no guest %s with %d local disks", p.Self, r.Guest,
			len(r.Disks))
	}
	if _, err := p.admit(ctx, host, r.Guest, r.Epoch, r.Index); err != nil {
		return nil, err
	}
	s := &session{receiver: p, slot: p.slot(r.Guest), spec: spec, host: host, request: r}
	for _, asked := range r.Disks {
		i := slices.IndexFunc(spec.Disks, func(d vm.Disk) bool { return d.Local && d.Path == asked.Path })
		if i < 0 || asked.Bytes == 0 || asked.Bytes >= 1<<diskShift || asked.Bytes%(1<<20) != 0 {
			return nil, api.Refusef(replicated.Malformed, "%s with %d bytes is not a local disk of guest %s on host %s",
				asked.Path, asked.Bytes, r.Guest, p.Self)
		}
		d := spec.Disks[i]
		d.SizeMiB = int(asked.Bytes >> 20) // a larger size in the definition takes effect at the guest's next start
		s.images = append(s.images, &image{Image: p.image(d), socket: p.socket(r.Guest, i)})
	}
	return s.serve, nil
}

func (p *Receiver) image(d vm.Disk) diskmark.Image {
	return diskmark.In(p.Config.Current().Site).Image(d)
}

// socket returns the path of the socket of the qemu-nbd that serves a guest's i-th disk.
func (p *Receiver) socket(guest string, i int) string {
	return filepath.Join(p.Config.Current().RunDir, guest+"-"+vm.Node(i)+".nbd")
}

// openReceiptPath returns the path of the receipt of a guest's open images. It survives the daemon but not a reboot,
// because nothing shows what has happened to open images while the host was off.
func (p *Receiver) openReceiptPath(guest string) string {
	return filepath.Join(p.Config.Current().RunDir, guest+".lineage")
}

// takeReceipt closes the guest's images if they are open, and returns their valid receipt or nil. It removes the
// receipt's files. The slot must be locked.
func (p *Receiver) takeReceipt(s *slot, spec vm.Spec) (*receipt, error) {
	r, open := s.left.Swap(nil), p.openReceiptPath(spec.Name)
	if s.session != nil {
		r = s.session.close()
	} else if stored := load[receipt](open); stored != nil {
		r = stored
	} else if stored := load[receipt](closedReceiptPath(spec)); stored != nil {
		r = stored
	}
	return r.valid(), errors.Join(remove(open), remove(closedReceiptPath(spec)))
}

// Release ends the replication into the guest's images on this host, and undoes an unfinished resynchronisation. Call
// it before any instance of the guest can write to them.
func (p *Receiver) Release(ctx context.Context, guest string) error {
	spec, _ := p.Hypervisor.Spec(guest) // an unknown guest has no disks
	if len(spec.LocalNodes()) == 0 {
		return nil
	}
	s := p.slot(guest)
	s.inherited.Store(nil)
	err := s.do(ctx, func() error {
		r, err := p.takeReceipt(s, spec)
		if err != nil {
			return err
		}
		if undo := p.existingUndo(spec); undo != "" {
			return p.undo(context.WithoutCancel(ctx), spec, undo)
		}
		if r != nil && !r.Open {
			s.left.Store(r)
			s.inherited.Store(r)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("end the replication into the disks of guest %s: %w", guest, err)
	}
	return nil
}

// existingUndo returns the path of the guest's undoLog, or "" if there is none.
func (p *Receiver) existingUndo(spec vm.Spec) string {
	for _, d := range spec.Disks {
		if !d.Local {
			continue
		}
		path := p.image(d).UndoPath()
		if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
			return path
		}
	}
	return ""
}

// undo returns the guest's images to the consistent state that they had before an unfinished resynchronisation.
func (p *Receiver) undo(ctx context.Context, spec vm.Spec, path string) error {
	p.Log.Warn("undoing the unfinished resynchronisation of a guest's replica", "guest", spec.Name)
	opened := map[uint32]*image{}
	defer func() {
		for _, i := range opened {
			i.close()
		}
	}()
	return rollBack(ctx, path, func(key uint32) (_ requester, err error) {
		n := slices.IndexFunc(spec.Disks, func(d vm.Disk) bool { return d.Local && imageKey(d.Path) == key })
		if n < 0 {
			return nil, nil
		}
		i := opened[key]
		if i == nil {
			i = &image{Image: p.image(spec.Disks[n])}
			opened[key] = i
			var found *diskmark.Finding
			if i.release, err = i.Modify(); err == nil {
				i.server, err = serveImage(ctx, p.socket(spec.Name, n), i.Disk)
			} else if errors.As(err, &found) && found.State != diskmark.Unreadable {
				err = nil // the blocks do not belong to this file, and its mark keeps a guest from starting on it
			}
		}
		if i.server == nil {
			return nil, err
		}
		return i.server.Do, nil
	})
}
