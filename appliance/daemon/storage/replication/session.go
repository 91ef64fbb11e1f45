package replication

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"

	"bumpless/appliance/api"
	"bumpless/appliance/storage/diskmark"
	"bumpless/appliance/vm"
	"bumpless/migrate/nbd"
)

// session serves one link on the replica's host.
type session struct {
	receiver *Receiver
	slot     *slot
	spec     vm.Spec
	host     string // the guest's host
	request  api.ReplicaRequest
	images   []*image
	link     io.Closer

	// use is held for reading during a request that needs the images, and for writing while they are closed.
	use     sync.RWMutex
	greeted atomic.Bool
	ready   atomic.Bool // the images are open
	lineage lineage
	undo    atomic.Pointer[undoLog] // nil unless a consistent replica is being resynchronised
}

// image is a replica's image that is open for writing.
type image struct {
	diskmark.Image
	socket  string
	release func()
	server  *server
	// consistent is true if the image was complete when it was opened.
	consistent bool

	mu      sync.Mutex
	writing int   // number of writes in progress
	stamp   stamp // as of the end of the last write
	foreign bool  // another program has deleted, replaced or modified the file
}

func (i *image) close() {
	if i.server != nil {
		i.server.end()
	}
	if i.release != nil {
		i.release()
	}
}

// check returns nbd.ErrShutdown if another program has changed the file. It adds writes, which is 1 before a write and
// -1 after it, to the number of writes in progress. A modification shows only while there is none.
func (i *image) check(writes int) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	now, err := stampOf(i.Path)
	if err != nil || now.Inode != i.stamp.Inode || i.writing == 0 && now.ModifiedNs != i.stamp.ModifiedNs {
		i.foreign = true
	}
	if i.stamp, i.writing = now, i.writing+writes; i.foreign {
		return nbd.ErrShutdown
	}
	return nil
}

// serve answers the requests of the link until it ends.
func (s *session) serve(link io.ReadWriteCloser) {
	s.link = link
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	// The guest's host knows which requests were answered, so it does not matter how the link ends.
	_ = nbd.Serve(notifyingStream{link, cancel}, func(r nbd.Request) ([]byte, error) { return s.handle(ctx, r) })
	s.slot.turn <- struct{}{}
	defer func() { <-s.slot.turn }()
	if s.slot.session != s {
		return
	}
	r := s.close()
	err := remove(s.receiver.openReceiptPath(s.spec.Name))
	if err == nil && r != nil {
		err = storeClosed(s.spec, r)
	}
	if err != nil {
		s.receiver.Log.Warn("cannot store the state of a guest's replica; it will be compared with the guest's disks",
			"guest", s.spec.Name, "error", err)
	}
}

func (s *session) handle(ctx context.Context, r nbd.Request) ([]byte, error) {
	encode := func(a answer, err error) ([]byte, error) {
		if err != nil {
			a = answer{Error: fmt.Sprintf("host %s: %v", s.receiver.Self, err), NoRoom: errors.As(err, new(vm.NoRoomError))}
		}
		return json.Marshal(a)
	}
	if r.Command == cmdHello && !s.greeted.Swap(true) {
		var known bool
		if err := s.slot.do(ctx, func() (err error) { known, err = s.open(ctx); return err }); err != nil {
			return encode(answer{}, err)
		}
		return encode(answer{Known: known, Lineage: s.lineage}, nil)
	}
	s.use.RLock()
	defer s.use.RUnlock()
	if !s.ready.Load() {
		return nil, errors.New("the images are not open")
	}
	switch r.Command {
	case cmdPing:
		return nil, s.ping()
	case cmdCommit:
		return encode(s.commit(ctx, r.Offset))
	}
	e := extentOf(r)
	if e.disk >= len(s.images) || e.offset+e.length > s.request.Disks[e.disk].Bytes {
		return nil, nbd.ErrInvalid
	}
	switch size := uint64(r.Flags) * blockBytes; r.Command {
	case nbd.Write, nbd.WriteZeroes, nbd.Trim:
		return nil, s.write(ctx, e, r)
	case cmdDigest:
		if (size == blockBytes || size == chunkBytes) && e.length <= windowBytes {
			return digestsOf(ctx, s.images[e.disk].server, e, size)
		}
	}
	return nil, nbd.ErrInvalid
}

func (s *session) paths() (paths []string) {
	for _, i := range s.images {
		paths = append(paths, i.Path)
	}
	return paths
}

// want returns what the cluster state expects of the images, once it is as new as index.
func (s *session) want(ctx context.Context, index uint64) (diskmark.Want, error) {
	p := s.receiver
	state, err := p.admit(ctx, s.host, s.spec.Name, s.request.Epoch, index)
	return diskmark.Want{Site: p.Config.Current().Site.Site, Host: p.Self, Guest: state.Guests[s.spec.Name]}, err
}

// open opens the images in place of any earlier session, and reports whether they have the lineage that the request
// names. It leaves them closed if the request claims that they are complete, but they have another lineage. The slot
// must be locked.
func (s *session) open(ctx context.Context) (known bool, err error) {
	p := s.receiver
	want, err := s.want(ctx, s.request.Index)
	if err != nil {
		return false, err
	}
	was, err := p.takeReceipt(s.slot, s.spec)
	if err != nil {
		return false, err
	}
	known = was.covers(s.paths()) && was.continues(lineage{s.request.Lineage, s.request.Session})
	if !known && s.request.Complete {
		return false, nil
	}
	s.slot.session = s
	for _, i := range s.images {
		kept, err := s.openImage(ctx, i, want)
		if known = known && kept; err != nil {
			if s.close(); known {
				s.slot.left.Store(was) // the next attempt checks that the images are unchanged
			}
			return false, err
		}
	}
	if s.lineage = (lineage{ID: rand.Text()}); known {
		s.lineage = lineage{was.Lineage.ID, was.Lineage.Session + 1}
	}
	if known && s.request.Complete {
		err = s.endUndo()
	} else {
		err = s.beginUndo()
	}
	if r := (receipt{Lineage: s.lineage, Peer: s.host, Open: true}).stamped(s.paths()); err == nil && r != nil {
		err = store(p.openReceiptPath(s.spec.Name), r)
	}
	s.ready.Store(err == nil)
	return known, err
}

// openImage creates or opens an image, reserves its space and starts its server. kept is false if the image is new or
// had another size.
func (s *session) openImage(ctx context.Context, i *image, want diskmark.Want) (kept bool, err error) {
	tool, size := vm.ImageTool(s.receiver.Config.Current().QEMU.Binary), int64(i.SizeMiB)<<20
	var created bool
	if i.release, created, err = i.Receive(ctx, want, tool); err != nil {
		return false, err
	}
	had, err := vm.ImageBytes(i.Path, i.Format)
	if kept = !created && had == size; err == nil && had < size {
		err = vm.Grow(ctx, i.Disk, tool)
	}
	if err == nil {
		err = reserve(i.Path, s.receiver.keptFree(s.spec.Name, filepath.Dir(i.Path)))
	}
	if err == nil {
		i.server, err = serveImage(ctx, i.socket, i.Disk)
	}
	if err != nil {
		return kept, err
	}
	if i.server.Size != uint64(size) {
		return false, fmt.Errorf("image %s has %d bytes, but the guest's disk has %d: delete it with `bumpless disk delete`",
			i.Path, i.server.Size, size)
	}
	i.consistent = i.Inspect().Mark.Complete
	i.stamp, err = stampOf(i.Path)
	return kept, err
}

// beginUndo opens the undoLog if an image is consistent.
func (s *session) beginUndo() error {
	path := s.receiver.existingUndo(s.spec)
	for _, i := range s.images {
		if path == "" && i.consistent {
			path = i.UndoPath()
		}
	}
	if path == "" {
		return nil
	}
	u, _, err := openUndo(path)
	s.undo.Store(u)
	return err
}

// endUndo removes the undoLog, which commits the resynchronisation.
func (s *session) endUndo() error {
	if path := s.receiver.existingUndo(s.spec); path != "" {
		if err := remove(path); err != nil {
			return err
		}
	}
	if u := s.undo.Swap(nil); u != nil {
		u.close()
	}
	return nil
}

// close ends the link and closes the images. It returns their receipt, or nil if they have no lineage. The slot must be
// locked.
func (s *session) close() *receipt {
	wasReady := s.ready.Swap(false)
	if wasReady {
		go s.link.Close() // Close of a TLS connection can block
	}
	valid := s.lineage.ID != ""
	for _, i := range s.images {
		valid = valid && i.check(0) == nil
		i.close()
	}
	s.use.Lock()
	defer s.use.Unlock()
	if u := s.undo.Swap(nil); u != nil {
		u.close()
	}
	if s.slot.session = nil; !valid {
		return nil
	}
	return receipt{Lineage: s.lineage, Peer: s.host}.stamped(s.paths())
}

func (s *session) ping() error {
	for _, i := range s.images {
		if state := i.Inspect().State; state == diskmark.Changed || state == diskmark.Unmarked {
			i.mu.Lock()
			i.foreign = true
			i.mu.Unlock()
		}
		if err := i.check(0); err != nil {
			return err
		}
		select {
		case <-i.server.Done():
			return errors.New("qemu-nbd has ended") // the guest's host opens a new link
		default:
		}
	}
	return nil
}

// write changes a range of an image durably.
func (s *session) write(ctx context.Context, e extent, r nbd.Request) error {
	i := s.images[e.disk]
	if u := s.undo.Load(); u != nil && i.consistent {
		if err := u.save(ctx, imageKey(i.Path), i.server, e); err != nil && s.undo.Load() != nil {
			if errno := syscall.Errno(0); errors.As(err, &errno) && errors.As(err, new(*fs.PathError)) {
				return nbd.Errno(errno)
			}
			return err
		}
	}
	if r.Offset, r.Flags = e.offset, 0; r.Command == nbd.WriteZeroes {
		r.Flags = nbd.NoHole // keep the reserved space
	}
	err := i.check(1)
	if err == nil {
		_, err = i.server.Do(ctx, r)
	}
	if !isErrno(err) && err != nil {
		return err // the write may still be in progress
	}
	return errors.Join(err, i.check(-1))
}

// commit declares the images to be complete, and gives their marks the newest generation.
func (s *session) commit(ctx context.Context, index uint64) (answer, error) {
	want, err := s.want(ctx, index)
	if err == nil && s.ping() != nil {
		err = replicaError(nbd.ErrShutdown)
	}
	if err == nil {
		err = s.endUndo()
	}
	for _, i := range s.images {
		if err == nil {
			err = i.Complete(want)
		}
	}
	return answer{Generation: want.Guest.Disks.Issued}, err
}

// digestsOf returns the reply to cmdDigest for pieces of size bytes.
func digestsOf(ctx context.Context, image reader, e extent, size uint64) ([]byte, error) {
	if image.IsZero(ctx, e.offset, uint32(e.length)) {
		return nil, nil
	}
	var list []byte
	for _, chunk := range e.split(chunkBytes) {
		data, err := zeros[:chunk.length], error(nil)
		if !image.IsZero(ctx, chunk.offset, uint32(chunk.length)) {
			data, err = image.ReadAt(ctx, chunk.offset, uint32(chunk.length))
		}
		for _, piece := range chunk.split(size) {
			d := unreadable
			if err == nil {
				d = digestOf(data[piece.offset-chunk.offset:][:piece.length])
			} else if !isErrno(err) {
				return nil, err
			} else if part, err := image.ReadAt(ctx, piece.offset, uint32(piece.length)); err == nil {
				d = digestOf(part)
			}
			list = append(list, d[:]...)
		}
	}
	return list, nil
}
