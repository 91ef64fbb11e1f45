package replication

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/host/clock"
	"bumpless/ha/replicated"
	"bumpless/migrate/nbd"
	"bumpless/migrate/qemu"
)

const (
	// dialTimeout is the timeout for opening a link. silenceTimeout is how long its peer may leave TCP unanswered. Both
	// together leave time for the other LAN within writeLimit.
	dialTimeout    = 2 * time.Second
	silenceTimeout = 2 * time.Second
	// pingInterval is the interval at which the replica's images and the mirror jobs are checked.
	pingInterval = 500 * time.Millisecond
	// bulkTimeout is the timeout of a request for which no write of the guest waits. helloTimeout also covers reading
	// an undoLog.
	bulkTimeout  = 30 * time.Second
	helloTimeout = 10 * time.Minute
	// redialPause is the delay before a link is opened again. After a refusal it is pingInterval.
	redialPause = 50 * time.Millisecond
	catchUpPoll = 20 * time.Millisecond
	// writesPart is the fraction of a LAN that a link gets while the guest's writes wait for it, even during a move.
	writesPart = 0.25
)

// attempt brings the replica on host in sync, unless it is complete, and keeps it so. It returns why that has ended.
// The guest's writes then wait until giveUp is called.
func (m *mirror) attempt(ctx context.Context, host string) error {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, lose := context.WithCancelCause(ctx)
	defer m.show("", 0, 0)
	running.Go(func() { lose(m.whileWanted(ctx, host)) })
	var link *nbd.Client
	var err error
	if !m.complete.Load() {
		link, err = m.equalise(ctx, host)
	}
	if err == nil {
		m.proxy.set(forwarding, lose)
		running.Go(func() { lose(m.keepLink(ctx, link)) })
		if !m.complete.Load() {
			err = m.catchUp(ctx)
		}
	}
	if err == nil {
		running.Go(func() { lose(m.keepScrubbing(ctx)) })
		err = m.watch(ctx)
	}
	lose(err)
	return context.Cause(ctx)
}

// whileWanted returns an error once the replica on host is no longer wanted.
func (m *mirror) whileWanted(ctx context.Context, host string) error {
	for clock.Pause(ctx, idlePoll) {
		if m.held.Load() > 0 && !m.complete.Load() {
			return errUnwanted
		}
		if _, _, ok := m.current(); ok && !m.keeper.stillWanted(m.guest, host, m.journal().Nodes) {
			return errUnwanted
		}
	}
	return nil
}

// dial opens a link to the replica on host. known is false if the replica does not have the lineage in the journal.
func (m *mirror) dial(ctx context.Context, host string) (link *nbd.Client, known bool, err error) {
	site, j := m.keeper.Config.Current(), m.journal()
	to, is := site.Host(host)
	if !is {
		return nil, false, fmt.Errorf("host %s is not in this host's configuration", host)
	}
	r := api.ReplicaRequest{
		Guest:    m.guest,
		Epoch:    m.epoch,
		Disks:    j.Disks,
		Index:    m.keeper.State().Index,
		Lineage:  j.Lineage.ID,
		Session:  j.Lineage.Session,
		Complete: m.complete.Load(),
	}
	bounded, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	s, err := rpc.OpenOverLAN(bounded, m.keeper.Peer(host), api.PeerOpenReplica, r, len(to.Addresses()))
	if err != nil {
		return nil, false, err
	}
	pacer := rpc.Pace(s.Socket, to, site.Links)
	m.pacer.Store(pacer)
	link = nbd.NewClient(&meteredStream{s.ReadWriteCloser, pacer, &m.sent})
	bounded, cancel = context.WithTimeout(ctx, helloTimeout)
	defer cancel()
	var a answer
	if err = s.Socket.EndAfter(silenceTimeout); err == nil {
		a, err = requester(link.Do).ask(bounded, nbd.Request{Command: cmdHello})
	}
	if err == nil {
		err = m.update(func(j *journal) { j.Host, j.Lineage, j.Compared = host, a.Lineage, j.Compared && a.Known })
	}
	if err != nil {
		link.Close()
		return nil, false, err
	}
	return link, a.Known, nil
}

// bulk sends a request with the timeout bulkTimeout.
func (send requester) bulk(ctx context.Context, r nbd.Request) ([]byte, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, bulkTimeout, fmt.Errorf("the replica has not answered within %v",
		bulkTimeout))
	defer cancel()
	data, err := send(ctx, r)
	if isErrno(err) {
		return nil, errors.New(replicaError(err).Error()) // not to be mistaken for an error of the guest's disk
	}
	return data, err
}

// equalise opens a link and makes the replica differ from the disks only in the blocks that the jobs have recorded. The
// guest's writes do not wait meanwhile.
func (m *mirror) equalise(ctx context.Context, host string) (*nbd.Client, error) {
	m.mu.Lock()
	if m.resyncFrom < 0 {
		m.resyncFrom = m.sent.Load()
	}
	m.mu.Unlock()
	// The cluster state keeps a consistent replica on another host until this one has answered.
	if _, g, _ := m.current(); g.Replica.Host == "" && !m.reportStale(ctx, host) {
		return nil, ctx.Err()
	}
	link, known, err := m.dial(ctx, host)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, link.Close)
	if !known {
		m.windows = nil
	}
	if !m.reportStale(ctx, host) {
		return nil, ctx.Err()
	}
	if m.journal().Compared {
		return link, nil
	}
	m.keeper.Log.Info("comparing a guest's disks with their replica", "guest", m.guest, "on", host)
	if m.windows == nil {
		// The comparison finds the recorded blocks too, so the jobs need not send them again.
		m.proxy.set(discarding, nil)
		err := m.resume(ctx)
		if m.proxy.set(refusing, nil); err != nil {
			return nil, err
		}
		m.windows = m.journal().windows()
	}
	disks, err := m.openDisks(ctx)
	if err != nil {
		return nil, err
	}
	replica := requester(requester(link.Do).bulk)
	c := comparison{disks: disks.readers(), replica: replica, differs: replica.overwrite, failed: m.unreadableDisk}
	defer disks.close()
	total, done := sum(m.journal().windows()), atomic.Int64{}
	done.Store(total - sum(m.windows))
	m.show(api.ReplicaComparing, done.Load(), total)
	m.windows, err = c.all(ctx, m.windows, func(w extent) {
		m.show(api.ReplicaComparing, done.Add(int64(w.length)), total)
	})
	if err != nil {
		return nil, err
	}
	if m.windows = nil; m.repairing != nil {
		m.endScrub(m.repairing)
	} else {
		m.setVerdict(false)
		m.setResult(api.ScrubResult{})
	}
	m.repairing = nil
	return link, m.update(func(j *journal) { j.Compared = true })
}

// unreadableDisk returns the error for a part of a guest's disk that cannot be read.
func (m *mirror) unreadableDisk(e extent, err error) error {
	return fmt.Errorf("the guest's own image %s cannot be read at offset %d: %w", m.journal().Disks[e.disk].Path,
		e.offset, err)
}

// windows returns the windows of all disks.
func (j journal) windows() (list []extent) {
	for i, d := range j.Disks {
		list = append(list, extent{i, 0, d.Bytes}.split(windowBytes)...)
	}
	return list
}

// sum returns the total length of the extents in bytes.
func sum(list []extent) (bytes int64) {
	for _, e := range list {
		bytes += int64(e.length)
	}
	return bytes
}

// exports are the connections through which the mirrored disks are read.
type exports []*nbd.Client

func (m *mirror) openDisks(ctx context.Context) (list exports, err error) {
	err = m.monitor(ctx, func(ctx context.Context, r *qemu.Replicator) error {
		nodes := m.journal().Nodes
		socket, err := r.Export(ctx, nodes)
		for _, node := range nodes {
			if err != nil {
				break
			}
			var c *nbd.Client
			if c, err = nbd.Dial(ctx, socket, node); err == nil {
				list = append(list, c)
			}
		}
		return err
	})
	if err != nil {
		list.close()
		return nil, fmt.Errorf("read the guest's disks: %w", err)
	}
	return list, nil
}

func (list exports) readers() (readers []reader) {
	for _, c := range list {
		readers = append(readers, c)
	}
	return readers
}

func (list exports) close() {
	for _, c := range list {
		c.Close()
	}
}

// resume lets the jobs send the blocks that they have recorded, and returns when none are left.
func (m *mirror) resume(ctx context.Context) error {
	// A refusal that was on its way can stop a job again. After that, only an error of the guest's disk does.
	resumes, total := 3*len(m.journal().Nodes), int64(0)
	for synced := 0; synced < 2; {
		var jobs qemu.Jobs
		err := m.monitor(ctx, func(ctx context.Context, r *qemu.Replicator) (err error) {
			jobs, err = r.Jobs(ctx, m.journal().Nodes)
			for _, node := range jobs.Stopped {
				resumes, err = resumes-1, errors.Join(err, r.Resume(ctx, node))
			}
			return err
		})
		switch {
		case len(jobs.Ended) > 0:
			return fmt.Errorf("the mirror job of disk %s has ended", jobs.Ended[0])
		case resumes < 0:
			return errors.Join(errors.New("the guest's own disk cannot be read"), err)
		case jobs.Synced:
			synced++
		default:
			synced = 0
		}
		total = max(total, jobs.Left)
		m.show(api.ReplicaCatchingUp, total-jobs.Left, total)
		if !clock.Pause(ctx, catchUpPoll+min(pingInterval, time.Duration(jobs.Left>>20)*time.Millisecond)) {
			return ctx.Err()
		}
	}
	return nil
}

// catchUp makes the replica complete. The proxy must be forwarding.
func (m *mirror) catchUp(ctx context.Context) error {
	if err := m.resume(ctx); err != nil {
		return err
	}
	m.show("", 0, 0)
	return m.setComplete(m.keeper.State().Index)
}

// keepLink gives the proxy a working link, starting with link unless that is nil. It returns an error if the replica's
// images have changed, or if its host has not answered for writeLimit.
func (m *mirror) keepLink(ctx context.Context, link *nbd.Client) error {
	host, err := m.journal().Host, errors.New("the link has ended")
	for seen := time.Now(); ctx.Err() == nil; {
		_, _, current := m.current()
		bounded, cancel := context.WithDeadline(ctx, seen.Add(writeLimit))
		pause := redialPause
		switch {
		case bounded.Err() != nil:
			cancel()
			return fmt.Errorf("host %s has not answered for %v: %w", host, writeLimit, err)
		case link != nil:
			m.pacer.Load().Guarantee(writesPart)
			m.proxy.use(link)
			seen, err = ping(ctx, link)
			link.Close()
			if link, pause = nil, 0; isErrno(err) {
				cancel()
				return replicaError(err)
			}
		case !current, m.held.Load() > 0 && m.proxy.waiting.Load() == 0:
			// During the switchover of a move, the other host accepts no link.
			seen, pause = time.Now(), statePoll
		default:
			var known bool
			if link, known, err = m.dial(bounded, host); err == nil && !known {
				cancel()
				link.Close()
				return fmt.Errorf("host %s has restarted, or its images have changed", host)
			}
			if err == nil {
				seen, pause = time.Now(), 0
			} else if errors.As(err, new(*api.Refusal)) {
				pause = pingInterval
			}
		}
		cancel()
		if pause > 0 {
			clock.Pause(ctx, pause)
		}
	}
	if link != nil {
		link.Close()
	}
	return nil
}

// ping checks the replica's images regularly, until the link fails. It returns when the link was last known to work.
func ping(ctx context.Context, link *nbd.Client) (seen time.Time, err error) {
	for seen = time.Now(); ; seen = time.Now() {
		select {
		case <-ctx.Done():
		case <-link.Done():
		case <-time.After(pingInterval):
		}
		bounded, cancel := context.WithTimeout(ctx, writeLimit)
		_, err := link.Do(bounded, nbd.Request{Command: cmdPing})
		if cancel(); err != nil {
			return seen, err
		}
	}
}

// watch checks the jobs of a complete replica, and reports it as in sync whenever the cluster state needs that. It
// returns an error when the replica is no longer complete.
func (m *mirror) watch(ctx context.Context) error {
	host := m.journal().Host
	for checked := (time.Time{}); ctx.Err() == nil; clock.Pause(ctx, idlePoll) {
		s, g, current := m.current()
		differs := m.journal().differs(g)
		awaited := current && (g.AwaitsSyncReport(host) || differs != g.Replica.Differs)
		if current && !awaited {
			m.inSync(host)
		}
		if m.held.Load() > 0 || !awaited && time.Since(checked) < 2*pingInterval {
			continue
		}
		var a answer
		if awaited {
			var err error
			commit := nbd.Request{Command: cmdCommit, Offset: s.Index}
			if a, err = requester(requester(m.proxy.send).bulk).ask(ctx, commit); err != nil {
				return err
			}
		}
		jobs, err := m.jobs(ctx)
		switch checked = time.Now(); {
		case err != nil: // the monitor is busy; a job cannot stop unless the proxy has refused a write
		case !jobs.Synced:
			return fmt.Errorf("the mirror job of disk %v has stopped", slices.Concat(jobs.Stopped, jobs.Ended))
		case awaited && !m.isComplete():
			return errHung
		case awaited && g.Replica.Host != host:
			return errUnwanted
		case awaited:
			if err := m.update(func(j *journal) { j.ReportedAt = s.Index }); err != nil {
				return err
			}
			m.report(ctx, g, replicated.ReportReplica{To: host, InSync: true, Differs: differs, Generation: a.Generation})
		}
	}
	return ctx.Err()
}

// inSync records that the cluster state shows the replica on host as in sync.
func (m *mirror) inSync(host string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.progress.NoRoom = false
	if m.failures, m.setbacks, m.progress.Error = 0, 0, ""; m.resyncFrom >= 0 {
		m.progress.ResyncBytes, m.resyncFrom = m.sent.Load()-m.resyncFrom, -1
		m.keeper.Log.Info("the replica of a guest's disks is in sync", "guest", m.guest, "on", host, "sent_bytes",
			m.progress.ResyncBytes)
	}
}
