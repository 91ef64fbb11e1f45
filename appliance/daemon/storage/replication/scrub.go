package replication

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/host/clock"
	"bumpless/ha/replicated"
)

const (
	// scrubInterval is the time from one comparison of a replica to the next scheduled scrub.
	scrubInterval = 7 * 24 * time.Hour
	// scrubRate limits what a scrub reads on each host, in bytes per second.
	scrubRate = 32 << 20
	// maxSuspects is the maximum number of differing blocks that a scrub remembers.
	maxSuspects = 1 << 16
)

// scrub is the state of a comparison of a replica that is in sync. It survives interruptions, but not the daemon.
//
// Neither image has checksums, so a difference does not show which one is damaged. A scrub therefore overwrites a block
// of the replica only if that cannot be read, or if a user has asked for a repair. It never writes to the guest's disk.
type scrub struct {
	windows []extent // still to be compared
	// suspects lists the blocks that have differed, perhaps because the guest was writing to them.
	suspects []extent
	result   api.ScrubResult
	// repair and done are guarded by the mirror's mutex. done is closed when the mirror has the result.
	repair bool
	done   chan struct{}
	// cancelled is true once the scrub is no longer the mirror's.
	cancelled atomic.Bool
}

// repairNeeded is the error with which a scrub ends an attempt, so that the next one rewrites parts of the replica.
type repairNeeded struct {
	blocks []extent // nil for all differences
	scrub  *scrub
}

func (*repairNeeded) Error() string { return "a scrub has found damaged blocks in the replica" }

// resultPath returns the path of the file with the result of the guest's last scrub on this host.
func (m *mirror) resultPath() string {
	return filepath.Join(m.keeper.Config.Current().StateDir, "guests", m.guest, "scrub.json")
}

// setResult records the result of a comparison that has just ended.
func (m *mirror) setResult(r api.ScrubResult) {
	r.AtMs = time.Now().UnixMilli()
	m.mu.Lock()
	m.progress.LastScrub = r
	m.mu.Unlock()
	if err := errors.Join(os.MkdirAll(filepath.Dir(m.resultPath()), 0o700), store(m.resultPath(), r)); err != nil {
		m.keeper.Log.Warn("cannot store the result of a scrub", "guest", m.guest, "error", err)
	}
}

// setVerdict records whether a comparison of the whole disks has left differing blocks, so that watch reports it.
func (m *mirror) setVerdict(differs bool) {
	if err := m.update(func(j *journal) { j.Differs = &differs }); err != nil {
		m.keeper.Log.Warn("cannot store the result of a scrub", "guest", m.guest, "error", err)
		m.mu.Lock()
		defer m.mu.Unlock()
		m.stored.Differs = &differs
	}
}

// askScrub returns the scrub in progress, and first creates one if there is none.
func (m *mirror) askScrub(repair bool) *scrub {
	windows := m.journal().windows()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.scrub == nil {
		m.scrub = &scrub{windows: windows, done: make(chan struct{})}
	}
	m.scrub.repair = m.scrub.repair || repair
	return m.scrub
}

// endScrub records the result of s.
func (m *mirror) endScrub(s *scrub) {
	m.setVerdict(s.result.DifferingBytes > 0)
	m.setResult(s.result)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.scrub == s {
		m.scrub = nil
	}
	close(s.done)
}

// cancelScrub gives s up. A repair that has begun to rewrite blocks still completes.
func (m *mirror) cancelScrub(s *scrub) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.scrub == s {
		m.scrub, s.repair = nil, false
		s.cancelled.Store(true)
	}
}

// scrubDue reports whether a scheduled scrub should begin. A wall clock that was set back also makes it due.
func scrubDue(last api.ScrubResult, now time.Time) bool {
	return now.Sub(time.UnixMilli(last.AtMs)).Abs() >= scrubInterval
}

// mayScrub reports whether the replica is in sync and the guest is not moving.
func (m *mirror) mayScrub() bool {
	s, g, current := m.current()
	_, moving := s.Moves[m.guest]
	return current && !moving && g.Replica.InSync && m.complete.Load()
}

// keepScrubbing runs each scrub that is due or was asked for. It returns an error if the replica must be given up.
func (m *mirror) keepScrubbing(ctx context.Context) error {
	for clock.Pause(ctx, pingInterval/2) {
		m.mu.Lock()
		last, asked := m.progress.LastScrub, m.scrub != nil
		m.mu.Unlock()
		if !m.mayScrub() || !asked && !scrubDue(last, time.Now()) {
			continue
		}
		if stored := load[api.ScrubResult](m.resultPath()); !asked && last.AtMs == 0 {
			if stored == nil { // the guest has moved here, or was never compared here
				m.setResult(api.ScrubResult{})
				continue
			}
			m.mu.Lock()
			m.progress.LastScrub = *stored
			m.mu.Unlock()
			continue
		}
		// Any other error only interrupts the scrub. The link and the jobs are checked elsewhere.
		var repair *repairNeeded
		if err := m.runScrub(ctx, m.askScrub(false)); errors.As(err, &repair) {
			return err
		} else if err != nil && m.mayScrub() && ctx.Err() == nil {
			m.keeper.Log.Warn("a scrub was interrupted, and will continue", "guest", m.guest, "error", err)
			clock.Pause(ctx, writeLimit)
		}
	}
	return nil
}

// runScrub continues s until it has ended or is interrupted.
func (m *mirror) runScrub(ctx context.Context, s *scrub) error {
	disks, err := m.openDisks(ctx)
	if err != nil {
		return err
	}
	defer disks.close()
	defer m.show("", 0, 0)
	c := comparison{disks: disks.readers(), replica: requester(m.proxy.send).bulk}
	for total := sum(m.journal().windows()); len(s.windows) > 0; s.windows = s.windows[1:] {
		if s.cancelled.Load() {
			return nil
		}
		if !m.mayScrub() {
			return errUnwanted
		}
		m.show(api.ReplicaScrubbing, max(0, total-int64(len(s.windows))*windowBytes), total)
		began := time.Now()
		read, err := s.scan(ctx, c, s.windows[0])
		if err != nil {
			return err
		}
		clock.Pause(ctx, time.Duration(read)*time.Second/scrubRate-time.Since(began))
	}
	differing, damaged, err := s.confirm(ctx, c, m.proxy)
	if err != nil {
		return err
	}
	if first := slices.Concat(differing, damaged); len(first) > 0 {
		s.result.Path, s.result.Offset = m.journal().Disks[first[0].disk].Path, int64(first[0].offset)
	}
	m.mu.Lock()
	repair := s.repair
	m.mu.Unlock()
	if repair {
		differing, damaged = nil, append(damaged, differing...)
	}
	s.result.DifferingBytes, s.result.RepairedBytes = sum(differing), sum(damaged)
	m.reportErrors(ctx, s.result)
	switch {
	case len(damaged) == 0:
		m.endScrub(s)
		return nil
	case repair && s.result.More && s.result.UnreadableBytes == 0:
		return &repairNeeded{nil, s}
	}
	return &repairNeeded{damaged, s}
}

// scan compares one window, and returns the number of bytes that it has read.
func (s *scrub) scan(ctx context.Context, c comparison, w extent) (read uint64, err error) {
	suspects, result := s.suspects, s.result
	c.failed = func(e extent, _ error) error {
		result.UnreadableBytes += int64(e.length)
		return nil
	}
	c.differs = func(_ context.Context, d difference) error {
		if len(suspects) < maxSuspects {
			suspects = append(suspects, d.split(blockBytes)...)
		} else {
			result.More = true
		}
		return nil
	}
	if read, err = c.window(ctx, w); err == nil {
		s.suspects, s.result = suspects, result
	}
	return read, err
}

// confirm compares the suspects again. It returns those that differ although the guest has not written to them, and
// separately those that the replica's host cannot read.
func (s *scrub) confirm(ctx context.Context, c comparison, p *proxy) (differing, damaged []extent, err error) {
	unwritten := p.watch(s.suspects)
	c.failed = func(extent, error) error { return nil } // the replica has the only readable copy
	c.differs = func(_ context.Context, d difference) error {
		if d.unreadable {
			damaged = append(damaged, d.split(blockBytes)...)
		} else {
			differing = append(differing, d.split(blockBytes)...)
		}
		return nil
	}
	for _, run := range joined(s.suspects) {
		if _, err = c.window(ctx, run); err != nil {
			break
		}
	}
	// A write reaches the guest's disk first, and can then wait for the proxy in QEMU.
	if err == nil && len(differing) > 0 && !clock.Pause(ctx, writeLimit) {
		err = ctx.Err()
	}
	still := unwritten()
	written := func(b extent) bool { return !still[extent{disk: b.disk, offset: b.offset}] }
	differing, damaged = slices.DeleteFunc(differing, written), slices.DeleteFunc(damaged, written)
	s.result.More = s.result.More && len(differing)+len(damaged) > 0
	return differing, damaged, err
}

// joined returns the extents with adjacent ones joined, up to the size of a chunk.
func joined(list []extent) (runs []extent) {
	for _, e := range list {
		if n := len(runs) - 1; n >= 0 && runs[n].disk == e.disk && runs[n].offset+runs[n].length == e.offset &&
			runs[n].length+e.length <= chunkBytes {
			runs[n].length += e.length
		} else {
			runs = append(runs, e)
		}
	}
	return runs
}

// reportErrors raises an alarm if a scrub could not read the guest's disks. If it could, it ends any earlier report of
// I/O errors in the cluster state.
func (m *mirror) reportErrors(ctx context.Context, r api.ScrubResult) {
	k := m.keeper
	if r.UnreadableBytes > 0 {
		k.Alarms.Latch(k.diskErrors(m.guest, fmt.Sprintf("a scrub could not read %d KiB of its disks",
			r.UnreadableBytes>>10)))
	} else if r.DifferingBytes == 0 && k.hasIOFault(m.guest) {
		k.Propose(ctx, "disk-errors/"+m.guest,
			replicated.Command{ReportDiskFault: &replicated.ReportDiskFault{Host: k.Self, Guest: m.guest}})
	}
}

// Scrub scrubs the replica of a guest that runs on this host, and calls send with the progress and finally with the
// result. It returns an error if the scrub finds damage. The end of ctx cancels the scrub.
func (k *Keeper) Scrub(ctx context.Context, r api.PeerScrubRequest, send func(api.Progress)) error {
	if _, known := k.State().Guests[r.Guest]; !known {
		return api.Refusef(replicated.NotFound, "%v", replicated.UnknownGuest(r.Guest).Text)
	}
	m := k.mirror(r.Guest)
	if m == nil || !m.mayScrub() {
		return api.Refusef(replicated.Stale,
			"only a running guest whose replica is in sync can be scrubbed, and guest %s is not one, or is moving: "+
				"see `bumpless guest list`", r.Guest)
	}
	s := m.askScrub(r.Repair)
	defer m.cancelScrub(s)
	for clock.Pause(ctx, pingInterval/2) {
		// After a repair, the replica is in sync again. The cluster state must have the result before the user does.
		_, g, _ := m.current()
		ended := isClosed(s.done) && m.mayScrub() && m.journal().differs(g) == g.Replica.Differs
		p, _ := m.status()
		result := fmt.Sprintf("guest %s on host %s, replica on host %s: %v", r.Guest, k.Self, m.journal().Host,
			p.LastScrub)
		switch {
		case ended && !p.LastScrub.Sound():
			return fmt.Errorf("%s: see `bumpless alarm list`", result)
		case ended:
			send(api.Progress{Text: result, Final: true})
			return nil
		case s.cancelled.Load():
			return errors.New("another operation has cancelled the scrub")
		case p.Activity != "":
			send(api.Progress{Text: string(p.Activity), Bytes: p.DoneBytes, Total: p.TotalBytes})
		}
		if isClosed(m.done) {
			return fmt.Errorf("the scrub has ended without a result, because guest %s has stopped or moved", r.Guest)
		}
	}
	return ctx.Err()
}

// scrubAlarm returns an alarm if the cluster state shows differences between the guest's disks and their replica.
func (m *mirror) scrubAlarm() []api.Alarm {
	s, g, current := m.current()
	if !current || !s.ReplicaDiffers(g) {
		return nil
	}
	found := "blocks differ"
	if p, _ := m.status(); p.LastScrub.DifferingBytes > 0 { // the scrub may have run on the guest's previous host
		found = p.LastScrub.String()
	}
	return []api.Alarm{api.NewAlarm(api.AlarmReplicaDiffers, api.Subject{Guest: m.guest},
		fmt.Sprintf("guest %s: a scrub of its disks on host %s and their replica on host %s: %s", m.guest,
			m.keeper.Self, g.Replica.Host, found))}
}
