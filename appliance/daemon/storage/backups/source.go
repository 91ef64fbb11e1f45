package backups

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/config"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/host/sparse"
	"bumpless/appliance/storage/capture"
	"bumpless/appliance/storage/diskmark"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// item is a file of a guest.
type item struct {
	name string // in the guest's directory of a backup
	path string
	// disk is the index of a disk that the guest writes to, or -1. Such a disk is stored as raw data, and any other
	// file as it is.
	disk int
}

// itemsOf returns the files that a guest needs.
func itemsOf(g config.Guest) (list []item) {
	for i, d := range g.Disks {
		switch {
		case !d.ReadOnly():
			list = append(list, item{fmt.Sprintf("disk%d.raw", i), d.Path, i})
		case d.Path[0] == '/': // not in Ceph
			list = append(list, item{fmt.Sprintf("disk%d.file", i), d.Path, -1})
		}
	}
	list = append(list, item{"kernel", g.Kernel, -1}, item{"initrd", g.Initrd, -1})
	return slices.DeleteFunc(list, func(i item) bool { return i.path == "" })
}

// content is an open file or disk.
type content struct {
	io.ReaderAt
	io.Closer
	size int64
}

func (c content) scan(ctx context.Context, visit sparse.Visitor) error {
	return sparse.Scan(ctx, io.NewSectionReader(c, 0, c.size), 0, c.size, visit)
}

// open opens a file or a block device that no guest writes to. If d has a format, it returns what a guest would read.
func (s *Service) open(ctx context.Context, d vm.Disk) (content, error) {
	if err := s.Config.Current().CheckReadable(d.Path); err != nil {
		return content{}, err
	}
	if d.Format != "" {
		disk, err := capture.OpenImage(ctx, d, s.Config.Current().RunDir)
		if err != nil {
			return content{}, err
		}
		return content{disk, disk, disk.Bytes}, nil
	}
	f, err := os.Open(d.Path)
	if err != nil {
		return content{}, err
	}
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		f.Close()
	}
	return content{f, f, size}, err
}

// reading is a transfer of a guest's data from this host.
type reading struct {
	cancel context.CancelCauseFunc
	done   chan struct{} // closed when the guest's QEMU is no longer used
}

const (
	// monitorTimeout limits the creation and the removal of a capture.
	monitorTimeout = 20 * time.Second
	// spaceInterval is the time between two checks of the space for a capture's scratch files.
	spaceInterval = 100 * time.Millisecond
	cleanInterval = 2 * time.Second
)

// hold reserves the guest's capture. It returns a nil function if the capture is in use.
func (s *Service) hold(ctx context.Context, guest string) (_ context.Context, release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, held := s.readings[guest]; held {
		return ctx, nil
	}
	ctx, cancel := context.WithCancelCause(ctx)
	r := reading{cancel, make(chan struct{})}
	s.readings[guest] = r
	return ctx, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.readings, guest)
		cancel(nil)
		close(r.done)
	}
}

// MayStop ends the backup of a guest that a move is about to stop, and waits until its capture is removed.
func (s *Service) MayStop(ctx context.Context, guest string) error {
	s.mu.Lock()
	r, held := s.readings[guest]
	s.mu.Unlock()
	if !held {
		return nil
	}
	r.cancel(errors.New("the guest is being moved"))
	select {
	case <-r.done:
		return nil
	case <-time.After(monitorTimeout):
		return fmt.Errorf("a backup of guest %s has not released its disks yet", guest)
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *Service) instance(guest string, epoch uint64) capture.Instance {
	spec, _ := s.Hypervisor.Spec(guest)
	return capture.Instance{Monitor: s.Hypervisor.DaemonSocket(guest, epoch), Disks: spec.Disks}
}

// RemoveCaptures removes the captures that a failure or an earlier daemon has left in guests' QEMUs, until ctx ends.
func (s *Service) RemoveCaptures(ctx context.Context) {
	for clock.Tick(ctx, cleanInterval) {
		for _, c := range s.Instances() {
			removing, cancel := context.WithTimeout(ctx, monitorTimeout)
			if err := s.instance(c.Guest, c.Epoch).Remove(removing); err != nil {
				s.Log.Warn("cannot remove a capture of the guest's disks; retrying", "guest", c.Guest, "error", err)
			}
			cancel()
		}
	}
}

// readGuest handles api.PeerReadGuest. It sends the size and the content of each of the guest's items, and then its
// result.
func (s *Service) readGuest(
	_ context.Context, _ api.Caller, r api.ReadGuestRequest,
) (func(io.ReadWriteCloser), error) {
	return func(conn io.ReadWriteCloser) {
		defer conn.Close()
		stream := sparse.Stream{ReadWriteCloser: conn}
		_ = stream.SendResult(s.sendGuest(stream, r)) // the peer may be gone
	}, nil
}

// sendGuest sends the guest's items. note is as for freezeAndOpen.
func (s *Service) sendGuest(conn sparse.Stream, r api.ReadGuestRequest) (note string, _ error) {
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	go func() {
		_, _ = conn.Read(make([]byte, 1)) // returns when the connection ends
		cancel(errors.New("the backup has ended"))
	}()
	state := s.Cluster.NewestState(ctx)
	before := state.Guests[r.Guest]
	g, err := s.Config.Current().ParseGuest(r.Guest, []byte(r.Definition), nil)
	if _, moving := state.Moves[r.Guest]; err != nil || moving || before.Runs() != r.Definition {
		return "", errors.Join(err, errors.New("the guest is being moved or changed"))
	}
	items := itemsOf(g)
	disks := s.SpecOf(g).Disks
	var capture *capture.Capture
	running := len(before.MayRun) > 0
	if running && slices.ContainsFunc(items, func(i item) bool { return i.disk >= 0 }) {
		var done <-chan struct{}
		if ctx, capture, note, done, err = s.openCapture(ctx, before, r); err != nil {
			return "", err
		}
		defer func() { cancel(nil); <-done }()
	} else if !running {
		if err := s.checkStopped(before, disks); err != nil {
			return "", err
		}
	}
	for _, i := range items {
		if err := s.sendItem(ctx, conn, i, disks, capture); err != nil {
			return "", fmt.Errorf("%s: %w", i.path, err)
		}
	}
	if running {
		return note, nil
	}
	now, err := s.Cluster.StateForRequest(ctx)
	if after := now.Guests[r.Guest]; err == nil &&
		(after.Epoch != before.Epoch || after.Disks.Issued != before.Disks.Issued || len(after.MayRun) > 0) {
		return "", errors.New("the guest was started or restored while its disks were read")
	}
	return "", errors.Join(err, s.checkStopped(before, disks))
}

// checkStopped returns an error unless this host has the current data of a stopped guest.
func (s *Service) checkStopped(g replicated.Guest, disks []vm.Disk) error {
	site := s.Config.Current()
	want := diskmark.Want{Site: site.Site.Site, Host: s.Self, Guest: g}
	for _, d := range disks {
		if !d.Local {
			continue
		}
		image := diskmark.In(site.Site).Image(d)
		if fault := image.Inspect().Fault(want); fault != nil {
			return fault
		}
		if _, err := os.Stat(image.UndoPath()); err == nil {
			return fmt.Errorf("%s is a replica whose resynchronisation was interrupted: start the guest first", d.Path)
		}
	}
	return nil
}

// openCapture creates a capture of a running guest's disks. The returned context ends with ctx, and when the capture
// has to be given up. The capture is then removed, whatever its reader is doing, and done is closed.
func (s *Service) openCapture(
	ctx context.Context, g replicated.Guest, r api.ReadGuestRequest,
) (_ context.Context, _ *capture.Capture, note string, done <-chan struct{}, err error) {
	if g.Hypervisor == config.XenHypervisor {
		return ctx, nil, "", nil, errors.New("the disks of a guest that runs under Xen cannot be read: " +
			"back them up with the storage's own tools, and list the guest in backup.exclude")
	}
	if g.Owner != s.Self || !slices.ContainsFunc(s.Instances(), func(c agent.Observed) bool {
		return c.Guest == g.Name && c.Epoch == g.Instance
	}) {
		return ctx, nil, "", nil, fmt.Errorf("the guest does not run on host %s", s.Self)
	}
	ctx, release := s.hold(ctx, g.Name)
	if release == nil {
		return ctx, nil, "", nil, capture.ErrBusy
	}
	capture, note, err := s.freezeAndOpen(ctx, g, r)
	if err != nil {
		release()
		return ctx, nil, "", nil, err
	}
	ctx, giveUp := context.WithCancelCause(ctx)
	removed := make(chan struct{})
	go func() {
		defer close(removed)
		defer release()
		for clock.Pause(ctx, spaceInterval) {
			if err := capture.CheckSpace(); err != nil {
				giveUp(err)
			}
		}
		giveUp(nil)
		capture.Close()
	}()
	return ctx, capture, note, removed, nil
}

// freezeAndOpen captures a running guest's disks. With r.Freeze and a guest agent, its file systems are frozen
// meanwhile, for at most its downtime budget. note states for the user whether they were.
func (s *Service) freezeAndOpen(
	ctx context.Context, g replicated.Guest, r api.ReadGuestRequest,
) (capture *capture.Capture, note string, err error) {
	ctx, cancel := context.WithTimeout(ctx, monitorTimeout)
	defer cancel()
	open := func() (err error) {
		capture, err = s.instance(g.Name, g.Instance).Open(ctx, s.Config.Current().StateDir)
		return err
	}
	const unfrozen = "its disks are saved as after a power cut"
	spec, _ := s.Hypervisor.Spec(g.Name) // an unknown guest has no agent
	if !spec.Agent || !r.Freeze {
		err = open()
		return capture, unfrozen, err
	}
	// The gate does not know of a freeze, and would let the partner be interrupted at the same time.
	if g.Group != "" || slices.ContainsFunc(spec.Streams, func(s config.Stream) bool { return s.OfPartner }) {
		err = open()
		return capture, unfrozen + ", because a guest with a partner is never frozen", err
	}
	took, freezeErr, err := s.Agents.WithFrozenFS(ctx, g.Name, g.Instance, config.Ms(g.BudgetMs), open)
	if freezeErr != nil {
		return capture, fmt.Sprintf("%s, because its file systems were not frozen: %v", unfrozen, freezeErr), err
	}
	return capture, fmt.Sprintf("its file systems were frozen for %v", took.Round(100*time.Microsecond)), err
}

func (s *Service) sendItem(
	ctx context.Context, conn sparse.Stream, i item, disks []vm.Disk, capture *capture.Capture,
) error {
	var c content
	if i.disk >= 0 && capture != nil {
		d := capture.Disks[i.disk]
		if d == nil {
			return errors.New("the guest's instance does not have this disk")
		}
		c = content{d, d, d.Bytes}
	} else {
		d := vm.Disk{Path: i.path}
		if i.disk >= 0 {
			d = disks[i.disk]
		}
		var err error
		if c, err = s.open(ctx, d); err != nil {
			return err
		}
	}
	defer c.Close()
	if err := conn.SendNumber(c.size); err != nil {
		return err
	}
	if err := c.scan(ctx, conn.SendChunk); err != nil {
		return err
	}
	return conn.SendResult("", nil)
}
