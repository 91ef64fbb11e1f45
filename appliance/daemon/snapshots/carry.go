package snapshots

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/host/clock"
	"bumpless/ha/replicated"
)

// The host with a guest's current data and the host with its replica send each other the snapshots that the other one
// lacks, and the names of the removed ones. Neither has authority over the other, so a failover loses no snapshot that
// had not been copied yet: it arrives when its host returns. Every other server sends what it still has to the host with
// the current data, so a move may leave a snapshot behind.

const (
	// carryInterval is the time between two comparisons with the other host. After failures it grows up to
	// retryInterval.
	carryInterval = 3 * time.Second
	retryInterval = 20 * time.Second
	// stallTimeout limits each step of a transfer.
	stallTimeout = 20 * time.Second
	// maxDiskBytes is the largest size_mib.
	maxDiskBytes = 16 << 40
)

// holder is this host's state for the snapshots of one guest with local disks.
type holder struct {
	tidy     sync.Once
	busy     chan struct{}     // has an element while snapshots are imported or sent
	imported map[string]uint64 // for each disk, the instance for which its internal snapshots were imported; needs busy
	// importFailed is true if the last import has failed. It needs busy.
	importFailed bool
}

// holding returns the folders and the state of a guest's snapshots. ok is false unless they are kept as files.
func (s *Service) holding(guest string) (f folders, h *holder, ok bool) {
	spec, _ := s.Hypervisor.Spec(guest)
	disks, err := snapshotDisks(spec, s.State().Guests[guest].Hypervisor)
	if err != nil || !asFiles(spec) || s.mayWrite(guest, disks) != nil {
		return f, nil, false
	}
	f.guest = guest
	for _, d := range disks {
		f.disks = append(f.disks, d.Disk)
	}
	s.mu.Lock()
	if h = s.holders[guest]; h == nil {
		h = &holder{busy: make(chan struct{}, 1), imported: map[string]uint64{}}
		s.holders[guest] = h
	}
	s.mu.Unlock()
	h.tidy.Do(f.tidy)
	return f, h, true
}

// lock waits until no other goroutine imports or sends the guest's snapshots.
func (h *holder) lock(ctx context.Context) (unlock func(), err error) {
	select {
	case h.busy <- struct{}{}:
		return func() { <-h.busy }, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// otherHolder returns the host to which the server self sends the guest's snapshots, or "".
func otherHolder(g replicated.Guest, self string) string {
	if self == g.DiskHost {
		return g.Replica.Host
	}
	return g.DiskHost
}

// sharedGuests returns the guests whose snapshots this host sends to another one.
func (s *Service) sharedGuests() (list []string) {
	state := s.State()
	for name, g := range state.Guests {
		if state.Hosts[s.Self].Role == replicated.Server && otherHolder(g, s.Self) != "" {
			list = append(list, name)
		}
	}
	return list
}

// keepCarrying sends the guest's snapshots to the other host until ctx ends. It lets a resynchronisation go first.
func (s *Service) keepCarrying(ctx context.Context, guest string) {
	source := "snapshots/" + guest
	defer s.Alarms.Set(source)
	// Only the host with the current data takes snapshots, so any other host has to send its snapshots only once.
	var sentTo string
	var sentAt uint64 // the guest's epoch
	retry := carryInterval
	for pause := time.Duration(0); clock.Pause(ctx, pause); {
		g := s.State().Guests[guest]
		to, current := otherHolder(g, s.Self), g.DiskHost == s.Self
		if current || g.Epoch != sentAt {
			sentTo = ""
		}
		if pause = carryInterval; to == "" || to == sentTo || current && !g.Replica.InSync && len(g.MayRun) > 0 {
			s.Alarms.Set(source) // a replica that is not in sync has its own alarm
			pause = time.Second / 2
		} else if err := s.Carry(ctx, guest, to, func(int) {}); err != nil && ctx.Err() == nil {
			s.Alarms.Set(source, api.NewAlarm(api.AlarmSnapshotNotCopied, api.Subject{Host: to, Guest: guest},
				fmt.Sprintf("guest %s: %v", guest, err)))
			pause, retry = retry, min(2*retry, retryInterval)
		} else {
			s.Alarms.Set(source)
			sentTo, sentAt, retry = to, g.Epoch, carryInterval
		}
	}
}

// Carry returns once the host to has all snapshots that this host has of the guest's local disks. It reports the
// percentage that it has sent to progress.
func (s *Service) Carry(ctx context.Context, guest, to string, progress func(percent int)) error {
	f, h, ok := s.holding(guest)
	if !ok {
		return nil
	}
	unlock, err := h.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	var importErr error
	if g := s.State().Guests[guest]; s.Self == g.DiskHost || s.Self == g.Replica.Host || h.importFailed {
		importErr = s.importInternal(ctx, f, h) // the file at the path on another host may not be the guest's
		h.importFailed = importErr != nil
	}
	f.disks = localDisks(f.disks)
	here, err := f.list()
	if err != nil || len(here.Kept)+len(here.Removed) == 0 {
		return errors.Join(importErr, err)
	}
	if s.State().Hosts[to].Unreachable { // a restore would wait for the lock until the request has timed out
		return fmt.Errorf("compare the snapshots with host %s: it is unreachable", to)
	}
	asking, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	there, err := api.PeerCompareSnapshots.Call(asking, s.Cluster.Peer(to), here)
	if err != nil {
		return fmt.Errorf("compare the snapshots with host %s: %w", to, err)
	}
	lacking := without(here.Kept, there.Kept, there.Removed)
	for i, file := range lacking {
		err := s.send(ctx, f, file, to, func(percent int) { progress((100*i + percent) / len(lacking)) })
		if err != nil {
			return fmt.Errorf("copy snapshot %s to host %s: %w", file.Name, to, err)
		}
	}
	return importErr
}

// sharing returns the folders of the guest's local disks, if host may send their snapshots to this host.
func (s *Service) sharing(guest, host string, files ...api.SnapshotFile) (folders, error) {
	f, _, ok := s.holding(guest)
	if state := s.State(); !ok || state.Hosts[host].Role != replicated.Server ||
		otherHolder(state.Guests[guest], host) != s.Self {
		return f, refuse(replicated.Stale, "host %s does not share the disks of guest %.64s with host %s", s.Self, guest,
			host)
	}
	f.disks = localDisks(f.disks)
	if i := slices.IndexFunc(files, func(s api.SnapshotFile) bool { return !f.valid(s) }); i >= 0 {
		return f, refuse(replicated.Malformed, "snapshot %.80q of %.255q: guest %s has no such local disk on host %s, "+
			"or the name is invalid", files[i].Name, files[i].Disk, guest, s.Self)
	}
	return f, nil
}

// Compare handles api.PeerCompareSnapshots.
func (s *Service) Compare(_ context.Context, host string, there api.SnapshotFiles) (api.SnapshotFiles, error) {
	f, err := s.sharing(there.Guest, host, there.Removed...)
	if err != nil {
		return api.SnapshotFiles{}, err
	}
	here, err := f.list()
	for _, file := range without(there.Removed, here.Removed) {
		err = errors.Join(err, f.remove(file))
	}
	here.Kept = without(here.Kept, there.Removed)
	return here, err
}

// extent precedes each block in the stream of a snapshot. One with the length 0 ends the stream. The receiver then
// answers with a line, which is empty if it has stored the snapshot.
type extent struct {
	Offset int64
	Length uint32
}

func (s *Service) send(ctx context.Context, f folders, file api.SnapshotFile, to string, progress func(int)) error {
	from, err := os.Open(f.path(file, dataSuffix))
	if err != nil {
		return err
	}
	defer from.Close()
	var stat unix.Stat_t
	if err := unix.Fstat(int(from.Fd()), &stat); err != nil {
		return err
	}
	site := s.Config.Current()
	host, _ := site.Host(to) // an unknown host has no address
	opening, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	stream, err := rpc.OpenOverLAN(opening, s.Cluster.Peer(to), api.PeerSendSnapshot, api.SendSnapshotRequest{
		Guest: f.guest, SnapshotFile: file, Bytes: stat.Size, DataBytes: stat.Blocks * 512,
	}, len(host.Addresses()))
	if err != nil {
		return err
	}
	defer stream.Close()
	defer rpc.Pace(stream.Socket, host, site.Links).Close()
	defer context.AfterFunc(ctx, func() { stream.Close() })()
	return sendBlocks(ctx, stream, from, stat.Size, progress)
}

func sendBlocks(ctx context.Context, stream io.ReadWriteCloser, from io.ReaderAt, size int64, progress func(int)) error {
	stalled := time.AfterFunc(stallTimeout, func() { stream.Close() })
	defer stalled.Stop()
	answer := make(chan error, 1)
	go func() {
		line, err := bufio.NewReader(io.LimitReader(stream, 1024)).ReadString('\n')
		if err == nil && line != "\n" {
			err = errors.New(line[:len(line)-1])
		}
		answer <- err
	}()
	var broken error
	put := func(block []byte, offset int64) error {
		if broken = binary.Write(stream, binary.BigEndian, extent{offset, uint32(len(block))}); broken == nil &&
			len(block) > 0 {
			_, broken = stream.Write(block)
		}
		return broken
	}
	err := eachBlock(ctx, from, size, put, func(done int64) {
		stalled.Reset(stallTimeout)
		progress(int(100 * done / size))
	})
	if err == nil {
		err = put(nil, 0)
	}
	if err != nil && broken == nil {
		return err
	}
	return errors.Join(<-answer, err) // the answer may give the reason why the receiver has closed the stream
}

// Receive handles api.PeerSendSnapshot.
func (s *Service) Receive(
	_ context.Context, by api.Caller, r api.SendSnapshotRequest,
) (func(io.ReadWriteCloser), error) {
	f, err := s.sharing(r.Guest, by.Name, r.SnapshotFile)
	if err != nil {
		return nil, err
	}
	if r.Bytes < 0 || r.Bytes > maxDiskBytes {
		return nil, refuse(replicated.Malformed, "bytes: %d, want 0 to %d", r.Bytes, int64(maxDiskBytes))
	}
	return func(stream io.ReadWriteCloser) { receive(stream, f, r) }, nil
}

func receive(stream io.ReadWriteCloser, f folders, r api.SendSnapshotRequest) {
	defer stream.Close()
	stalled := time.AfterFunc(stallTimeout, func() { stream.Close() })
	defer stalled.Stop()
	err := f.create([]api.SnapshotFile{r.SnapshotFile}, func(_ int, to *sparseFile) error {
		if err := errors.Join(to.checkRoom(r.DataBytes), to.Truncate(r.Bytes)); err != nil {
			return err
		}
		return receiveBlocks(stream, r.Bytes, func(block []byte, offset int64) error {
			stalled.Reset(stallTimeout)
			return to.put(block, offset)
		})
	})
	answer := ""
	if err != nil {
		answer = fmt.Sprintf("%.900q", err)
	}
	_, _ = io.WriteString(stream, answer+"\n") // without the answer, the sender compares again
}

// receiveBlocks passes the blocks of a snapshot of size bytes to put. It returns nil only if the stream is complete.
func receiveBlocks(from io.Reader, size int64, put func([]byte, int64) error) error {
	buffer := make([]byte, blockBytes)
	for {
		var e extent
		if err := binary.Read(from, binary.BigEndian, &e); err != nil {
			return fmt.Errorf("the snapshot is incomplete: %w", err)
		}
		if e.Length == 0 {
			return nil
		}
		if e.Length > blockBytes || e.Offset < 0 || e.Offset > size-int64(e.Length) {
			return fmt.Errorf("a block of %d bytes at offset %d is invalid in %d bytes", e.Length, e.Offset, size)
		}
		if _, err := io.ReadFull(from, buffer[:e.Length]); err != nil {
			return fmt.Errorf("the snapshot is incomplete: %w", err)
		}
		if err := put(buffer[:e.Length], e.Offset); err != nil {
			return err
		}
	}
}
