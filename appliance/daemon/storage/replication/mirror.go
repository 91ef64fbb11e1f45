package replication

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/vm"
	"bumpless/migrate/bandwidth"
	"bumpless/migrate/qemu"
)

// mirror replicates the disks of one guest instance, for as long as the instance exists.
type mirror struct {
	keeper *Keeper
	guest  string
	epoch  uint64 // epoch of the instance
	dir    string // directory of the instance
	proxy  *proxy
	done   chan struct{} // closed when the mirror has ended

	// complete is true while the completeFile exists.
	complete atomic.Bool
	gonePID  atomic.Int64                    // process ID of the instance, once that has ended
	held     atomic.Int32                    // see Keeper.Settle
	sent     atomic.Int64                    // bytes
	pacer    atomic.Pointer[bandwidth.Pacer] // of the newest link
	// connected counts the jobs that have not ended their connection in order, and serving the open connections.
	connected, serving atomic.Int32
	conns              sync.Map // the open connections, as keys

	// Only the goroutine of run uses the following fields.
	lock      *os.File
	listeners sync.WaitGroup
	unlisten  func()
	// windows lists what an unfinished comparison still has to cover.
	windows []extent
	// repairing is the scrub whose repair the comparison carries out, or nil.
	repairing *scrub

	mu       sync.Mutex
	stored   journal
	progress api.ReplicaProgress
	scrub    *scrub // nil if none is in progress
	// resyncFrom is the value of sent when the current resynchronisation began, or -1 if there is none.
	resyncFrom int64
	// failures counts the attempts that have failed since the replica was last in sync. setbacks counts those in which
	// the replica's host has answered.
	failures, setbacks int
}

const (
	// monitorTimeout is the timeout of one use of QEMU's monitor. It is short because other clients wait for it.
	monitorTimeout = 900 * time.Millisecond
	// idlePoll is the interval at which a mirror checks the cluster state while it has nothing to do.
	idlePoll = 50 * time.Millisecond
	// The minimum and maximum delay before the next attempt to resynchronise. The delay grows only after attempts in
	// which the replica's host has answered, because only those cost the guest or the disks anything.
	minRetryDelay = 500 * time.Millisecond
	maxRetryDelay = 30 * time.Second
	// A replica counts as failing after maxSetbacks setbacks, or between attempts after maxFailures failures.
	maxSetbacks, maxFailures = 2, 3
)

var (
	errGuestGone = errors.New("the guest's instance has ended")
	// errUnwanted ends an attempt that has not failed.
	errUnwanted = errors.New("another replica is wanted, or none")
)

// monitor runs commands on the guest's QEMU.
func (m *mirror) monitor(ctx context.Context, do func(context.Context, *qemu.Replicator) error) error {
	return m.keeper.monitor(ctx, m.guest, m.epoch, do)
}

// jobs returns the state of the mirror jobs.
func (m *mirror) jobs(ctx context.Context) (jobs qemu.Jobs, err error) {
	err = m.monitor(ctx, func(ctx context.Context, r *qemu.Replicator) (err error) {
		jobs, err = r.Jobs(ctx, m.journal().Nodes)
		return err
	})
	return jobs, err
}

func (m *mirror) journal() journal {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.stored
}

// update changes the journal and stores it.
func (m *mirror) update(change func(*journal)) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	j := m.stored
	change(&j)
	if err := store(filepath.Join(m.dir, journalFile), j); err != nil {
		return err
	}
	m.stored = j
	return nil
}

// setComplete records that no write may be refused before the cluster state allows it.
func (m *mirror) setComplete(index uint64) error {
	err := m.update(func(j *journal) { j.ReportedAt = index })
	if err == nil {
		err = os.WriteFile(filepath.Join(m.dir, completeFile), nil, 0o600)
	}
	m.complete.Store(err == nil)
	return err
}

// adopt takes the mirror over from an earlier daemon or from the stand-in, if there was one.
func (m *mirror) adopt(ctx context.Context) (err error) {
	bounded, cancel := context.WithTimeout(ctx, monitorTimeout)
	defer cancel()
	for m.lock, err = tryLock(m.dir); err != nil; m.lock, err = tryLock(m.dir) {
		if !clock.Pause(bounded, statePoll) {
			return fmt.Errorf("lock the mirror of the guest's disks: %w", err)
		}
	}
	m.mu.Lock()
	m.stored = loadJournal(m.dir)
	m.mu.Unlock()
	if _, err := os.Lstat(filepath.Join(m.dir, completeFile)); err == nil {
		m.complete.Store(true)
		m.proxy.set(forwarding, func(error) {}) // attempt sets the mode again
	}
	return m.listen(ctx)
}

// listen opens a socket for each job in the journal, in place of the previous sockets.
func (m *mirror) listen(ctx context.Context) error {
	m.closeSockets()
	ctx, m.unlisten = context.WithCancel(context.WithoutCancel(ctx))
	j := m.journal()
	m.connected.Store(int32(len(j.Nodes)))
	for i, node := range j.Nodes {
		err := listen(ctx, &m.listeners, m.keeper.Hypervisor.ReplicaSocket(m.guest, m.epoch, node), func(c net.Conn) {
			m.serving.Add(1)
			defer m.serving.Add(-1)
			m.conns.Store(c, nil)
			defer m.conns.Delete(c)
			if m.proxy.serve(ctx, c, i, j.Disks[i].Bytes) == nil {
				m.connected.Add(-1)
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (m *mirror) closeSockets() {
	if m.unlisten != nil {
		m.unlisten()
		m.listeners.Wait()
	}
}

// run keeps the replica in sync until ctx ends or the guest needs no replica. It leaves the jobs to the next daemon.
func (m *mirror) run(ctx context.Context) {
	delay, failed := clock.Backoff{Min: minRetryDelay, Max: maxRetryDelay}, ""
	for ctx.Err() == nil {
		if !m.complete.Load() && !m.reportStale(ctx, "") {
			return
		}
		began, sent := time.Now(), m.sent.Load()
		host, err := m.journal().Host, error(nil)
		if !m.complete.Load() {
			var nodes []string
			if host, nodes = m.keeper.wanted(m.guest, failed); m.held.Load() > 0 {
				host = ""
			} else if err = m.prepare(ctx, host, nodes); err == nil && len(nodes) == 0 {
				return
			}
		}
		if err == nil && host == "" {
			clock.Pause(ctx, idlePoll)
			continue
		}
		if err == nil {
			err = m.attempt(ctx, host)
			m.giveUp(ctx)
		}
		if repair := (*repairNeeded)(nil); errors.As(err, &repair) {
			m.keeper.Log.Warn("repairing the replica of a guest's disks", "guest", m.guest, "on", host)
			m.windows, m.repairing = joined(repair.blocks), repair.scrub
			err = m.update(func(j *journal) { j.Compared = false })
		}
		if err == nil || ctx.Err() != nil || errors.Is(err, errUnwanted) {
			continue
		}
		answered := m.sent.Load() != sent
		// On a busy site a write can be late now and then. The delay must not grow if the replica was in sync between.
		wasInSync := m.fail(host, err, answered) == 1
		if failed = host; time.Since(began) > 2*maxRetryDelay || !answered || wasInSync && errors.Is(err, errLate) {
			delay.Reset()
		}
		m.pause(ctx, delay.Next())
	}
}

// pause waits for d, or until another replica is wanted.
func (m *mirror) pause(ctx context.Context, d time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	move := m.keeper.State().Moves[m.guest].ID
	for m.keeper.State().Moves[m.guest].ID == move && clock.Pause(ctx, idlePoll) {
	}
}

// fail records why the replica on host is not in sync, and returns the number of failures since it last was.
func (m *mirror) fail(host string, err error, answered bool) (failures int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.failures++; m.failures <= 3 || m.failures%100 == 0 {
		m.keeper.Log.Warn("the replica of a guest's disks is out of sync; the guest continues without it",
			"guest", m.guest, "on", host, "error", err, "attempts", m.failures)
	}
	m.progress.NoRoom = errors.As(err, new(vm.NoRoomError))
	if m.progress.Error = err.Error(); answered {
		m.setbacks++
	}
	return m.failures
}

// prepare makes QEMU have jobs for exactly the given nodes. It starts none while no host can have a replica. The
// replica must be out of sync.
func (m *mirror) prepare(ctx context.Context, host string, nodes []string) error {
	j := m.journal()
	inherited := m.keeper.Receiver.slot(m.guest).inherited.Swap(nil)
	if len(j.Nodes) > 0 {
		if host == "" && len(nodes) > 0 {
			return nil
		}
		jobs, err := m.jobs(ctx)
		if err != nil || slices.Equal(j.Nodes, nodes) && len(jobs.Ended) == 0 {
			return err
		}
		if err := m.endJobs(ctx); err != nil {
			return fmt.Errorf("end the mirror jobs: %w", err)
		}
	}
	if len(nodes) == 0 || host == "" && inherited == nil {
		return nil
	}
	return m.monitor(ctx, func(ctx context.Context, r *qemu.Replicator) error {
		if err := m.startJobs(ctx, r, nodes); err != nil {
			return err
		}
		go m.reserve()
		if unwritten, err := r.Unwritten(ctx, nodes); err != nil || !unwritten {
			return err
		}
		return m.inherit(inherited)
	})
}

// endJobs ends the jobs. The replica then has no lineage.
func (m *mirror) endJobs(ctx context.Context) error {
	if err := m.update(func(j *journal) { j.Lineage, j.Compared = lineage{}, false }); err != nil {
		return err
	}
	m.windows = nil
	m.proxy.set(discarding, nil)
	defer m.proxy.set(refusing, nil)
	defer m.show("", 0, 0)
	_ = m.resume(ctx) // it spares End most of its work, and End reports any lasting error
	if err := m.monitor(ctx, func(ctx context.Context, r *qemu.Replicator) error { return r.End(ctx) }); err != nil {
		return err
	}
	return m.update(func(j *journal) { *j = journal{ReportedAt: j.ReportedAt} })
}

// startJobs starts a job for each node. The replica then has no lineage.
func (m *mirror) startJobs(ctx context.Context, r *qemu.Replicator, nodes []string) error {
	sizes, err := r.Sizes(ctx)
	if err != nil {
		return err
	}
	spec, _ := m.keeper.Hypervisor.Spec(m.guest) // an unknown guest has no disks
	var disks []api.MirroredDisk
	for i, d := range spec.Disks {
		if node := vm.Node(i); slices.Contains(nodes, node) && sizes[node] > 0 {
			disks = append(disks, api.MirroredDisk{Path: d.Path, Bytes: uint64(sizes[node])})
		}
	}
	if len(disks) != len(nodes) {
		return errors.New("the running guest lacks a disk of its definition: restart the guest")
	}
	err = m.update(func(j *journal) { *j = journal{Nodes: nodes, Disks: disks, ReportedAt: j.ReportedAt} })
	if err == nil {
		err = m.listen(ctx)
	}
	for _, node := range nodes {
		if err == nil {
			err = r.Start(ctx, node, m.keeper.Hypervisor.ReplicaSocket(m.guest, m.epoch, node))
		}
	}
	if err != nil {
		return fmt.Errorf("start the mirror jobs: %w", err)
	}
	return nil
}

func (j journal) paths() (paths []string) {
	for _, d := range j.Disks {
		paths = append(paths, d.Path)
	}
	return paths
}

// inherit continues the lineage of r, which may be nil. The jobs must have seen every write since r was valid.
func (m *mirror) inherit(r *receipt) error {
	if !r.covers(m.journal().paths()) {
		return nil
	}
	return m.update(func(j *journal) { j.Host, j.Lineage, j.Compared = r.Peer, r.Lineage, true })
}

// reserve reserves the space of the guest's own images. The alarm disk.full covers a file system that has too little.
func (m *mirror) reserve() {
	spec, _ := m.keeper.Hypervisor.Spec(m.guest) // an unknown guest has no disks
	for _, d := range spec.Disks {
		if !slices.Contains(m.journal().paths(), d.Path) {
			continue
		}
		if err := reserveOpen(m.keeper.Receiver.image(d)); err != nil {
			m.keeper.Log.Warn("cannot reserve the space of a guest's disk; its writes fail if the file system fills up",
				"guest", m.guest, "error", err)
		}
	}
}

// finish releases the mirror's resources. If the instance has ended with the replica equal to its disks, it records
// that for the next instance or for the mirror in the other direction. It returns the receipt of a guest that has
// stopped.
func (m *mirror) finish(cause error) *receipt {
	defer close(m.done)
	// An ended QEMU may have left its notice of disconnection in the sockets.
	for end := time.Now().Add(idlePoll); errors.Is(cause, errGuestGone) && m.serving.Load() > 0 &&
		time.Now().Before(end); {
		time.Sleep(statePoll)
	}
	m.closeSockets()
	if m.lock != nil {
		defer m.lock.Close()
	}
	if m.gonePID.Load() != 0 {
		// StandIn must not create sockets in a directory that is being removed. The file may be gone already.
		_ = os.Remove(filepath.Join(m.dir, journalFile))
	}
	j, g := m.journal(), m.keeper.State().Guests[m.guest]
	moved := g.Owner == j.Host && g.Replica.Host == m.keeper.Self && g.Replica.InSync
	spec, known := m.keeper.Hypervisor.Spec(m.guest)
	if !known || !errors.Is(cause, errGuestGone) || !m.complete.Load() || !j.Compared ||
		m.connected.Load() > 0 && !moved {
		return nil
	}
	r := receipt{Lineage: j.Lineage, Peer: j.Host, Final: true}.stamped(j.paths())
	if moved {
		m.keeper.Receiver.slot(m.guest).left.Store(r) // the guest's writes wait, so no file is written
		return nil
	}
	if r != nil {
		if err := storeClosed(spec, r); err != nil {
			m.keeper.Log.Warn("cannot note that a guest's replica equals its disks; they will be compared",
				"guest", m.guest, "error", err)
		}
	}
	return r
}

// status returns the mirror's progress, and the number of its setbacks.
func (m *mirror) status() (p api.ReplicaProgress, setbacks int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p = m.progress
	p.Failing = m.setbacks >= maxSetbacks || m.failures >= maxFailures && p.Activity == ""
	if p.SentBytes = m.sent.Load(); m.resyncFrom >= 0 {
		p.ResyncBytes = p.SentBytes - m.resyncFrom
	}
	return p, m.setbacks
}

// show sets the activity in the mirror's progress.
func (m *mirror) show(a api.ReplicaActivity, done, total int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.progress.Activity, m.progress.DoneBytes, m.progress.TotalBytes = a, done, total
}
