package replication

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/host/clock"
	"bumpless/ha/replicated"
	"bumpless/migrate/bandwidth"
	"bumpless/migrate/nbd"
	"bumpless/migrate/qemu"
)

// mirror replicates the disks of one guest instance to one other host.
type mirror struct {
	keeper  *Keeper
	guest   string
	epoch   uint64 // epoch of the instance
	nodes   []string
	to      string
	targets []*target
	lost    chan error // receives the error when the other host is lost
	claimed claim
	// progress receives the part of the disks that has been copied, from 0 to 1.
	progress func(part float64)
}

const (
	// monitorTimeout is the timeout of one QMP command. It is short because other clients wait for the monitor.
	monitorTimeout = 900 * time.Millisecond
	copyPoll       = time.Second
	bindPoll       = 20 * time.Millisecond
)

var errGuestGone = errors.New("the guest no longer runs on this host, or is being moved")

// run keeps the replica in sync until it is lost or ctx ends, after which the guest runs without a replica. If the
// daemon context ends, run leaves the mirror jobs in place for the next daemon.
func (m *mirror) run(ctx, daemon context.Context) error {
	g := m.keeper.State().Guests[m.guest]
	// a report of the replica's status that a previous daemon proposed may still be committed
	m.claimed = claim{g.Epoch, g.Replica.Index}
	inSync := g.Replica.InSync && g.Replica.Host == m.to
	if err := m.listen(ctx, inSync); err != nil {
		return err
	}
	defer m.close()
	err := error(nil)
	if !inSync {
		err = m.begin(ctx)
	}
	if err == nil {
		err = m.watch(ctx)
	}
	if daemon.Err() != nil {
		return nil
	}
	m.end(daemon)
	return err
}

// monitor runs one command on the guest's QEMU.
func (m *mirror) monitor(ctx context.Context, do func(context.Context, *qemu.Replicator) error) error {
	ctx, cancel := context.WithTimeout(ctx, monitorTimeout)
	defer cancel()
	r, err := qemu.NewReplicator(ctx, m.keeper.Hypervisor.DaemonSocket(m.guest, m.epoch))
	if err != nil {
		return err
	}
	defer r.Close()
	return do(ctx, r)
}

// listen opens a socket for each of QEMU's mirror jobs. inSync means that a previous daemon left the jobs in sync.
func (m *mirror) listen(ctx context.Context, inSync bool) error {
	for i, node := range m.nodes {
		var size int64
		err := m.monitor(ctx, func(ctx context.Context, r *qemu.Replicator) (err error) {
			size, err = r.Size(ctx, node)
			return err
		})
		if err != nil {
			m.close()
			return err
		}
		l, err := nbd.Listen(m.socket(node))
		if err != nil {
			m.close()
			return err
		}
		t := &target{
			listener: l,
			size:     uint64(size),
			stage:    api.DiskBegin,
			broken:   m.broken,
			open:     func(ctx context.Context, stage string) (rpc.ByteStream, error) { return m.open(ctx, i, stage) },
		}
		if t.bound.Store(inSync); inSync {
			t.stage = api.DiskComplete
		}
		m.targets = append(m.targets, t)
		go t.serve()
	}
	return nil
}

func (m *mirror) socket(node string) string {
	return m.keeper.Hypervisor.ReplicaSocket(m.guest, m.epoch, node)
}

func (m *mirror) close() {
	for _, t := range m.targets {
		t.end()
	}
}

// broken signals that the other host is lost. It never blocks and may be called repeatedly.
func (m *mirror) broken(err error) {
	select {
	case m.lost <- err:
	default:
	}
}

// open connects to the replica of a disk on the other host. The stream is limited to the LAN's spare bandwidth.
func (m *mirror) open(ctx context.Context, disk int, stage string) (rpc.ByteStream, error) {
	host, known := m.keeper.Config.Current().Host(m.to)
	if !known {
		return rpc.ByteStream{}, fmt.Errorf("host %s is not in this host's configuration", m.to)
	}
	s, err := rpc.OpenOverLAN(ctx, m.keeper.Peer(m.to), api.PeerOpenReplica,
		api.DiskRequest{Guest: m.guest, Disk: disk, Stage: stage}, len(host.Addresses()))
	if err != nil {
		return s, err
	}
	if err := s.Socket.EndAfter(syncTimeouts.answer); err != nil {
		_ = s.Close()
		return s, err
	}
	s.ReadWriteCloser = &pacedStream{s.ReadWriteCloser, rpc.Pace(s.Socket, host, m.keeper.Config.Current().Links)}
	return s, nil
}

// pacedStream is a stream that also stops its bandwidth pacer when it is closed.
type pacedStream struct {
	io.ReadWriteCloser
	pacer *bandwidth.Pacer
}

func (p *pacedStream) Close() error {
	p.pacer.Close()
	return p.ReadWriteCloser.Close()
}

// begin creates a new replica and returns when it is in sync.
func (m *mirror) begin(ctx context.Context) error {
	if !m.reportStatus(ctx, false) {
		return errGuestGone
	}
	m.dropTargets()
	// End any mirror jobs that a previous daemon left.
	if err := m.monitor(ctx, func(ctx context.Context, r *qemu.Replicator) error { return r.End(ctx) }); err != nil {
		return err
	}
	for _, t := range m.targets {
		t.dropping.Store(false)
		if err := t.prepare(); err != nil {
			return err
		}
	}
	m.keeper.Log.Info("creating a replica of a guest's disks", "guest", m.guest, "to", m.to)
	began := time.Now()
	for _, node := range m.nodes {
		if err := m.monitor(ctx, func(ctx context.Context, r *qemu.Replicator) error {
			return r.Begin(ctx, node, m.socket(node))
		}); err != nil {
			return err
		}
	}
	if err := m.copied(ctx); err != nil {
		return err
	}
	if _, err := api.PeerCommitReplica.Call(ctx, m.keeper.Peer(m.to),
		api.GuestNameRequest{Guest: m.guest}); err != nil {
		return err
	}
	for _, t := range m.targets {
		t.enter(api.DiskComplete)
	}
	if !m.reportStatus(ctx, true) {
		return errGuestGone
	}
	m.keeper.Log.Info("the replica of a guest's disks is in sync", "guest", m.guest, "on", m.to, "took",
		time.Since(began).Round(time.Millisecond))
	return nil
}

// copied waits until all disks are copied, and then switches the mirror jobs to synchronous writes.
func (m *mirror) copied(ctx context.Context) error {
	err := m.poll(ctx, copyPoll, func(ctx context.Context, r *qemu.Replicator) (bool, error) {
		all, part, err := r.Copied(ctx, m.nodes)
		m.progress(part)
		return all, err
	})
	if err != nil {
		return err
	}
	for _, t := range m.targets {
		t.bound.Store(true)
	}
	if err := m.monitor(ctx, func(ctx context.Context, r *qemu.Replicator) error {
		return r.Bind(ctx, m.nodes)
	}); err != nil {
		return err
	}
	return m.poll(ctx, bindPoll, func(ctx context.Context, r *qemu.Replicator) (bool, error) {
		return r.Bound(ctx, m.nodes)
	})
}

// poll queries QEMU until the condition is true, the other host is lost, or ctx ends.
func (m *mirror) poll(
	ctx context.Context, pause time.Duration, condition func(context.Context, *qemu.Replicator) (bool, error),
) error {
	for {
		done := false
		err := m.monitor(ctx, func(ctx context.Context, r *qemu.Replicator) (err error) {
			done, err = condition(ctx, r)
			return err
		})
		if err != nil || done {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case err := <-m.lost:
			return err
		case <-time.After(pause):
		}
	}
}

// watch monitors an in-sync replica and returns the reason when replication has to stop.
func (m *mirror) watch(ctx context.Context) error {
	m.progress(1)
	ticker := time.NewTicker(copyPoll)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case err := <-m.lost:
			return err
		case <-ticker.C:
		}
		if !m.keeper.runs(m.guest, m.epoch) {
			return errGuestGone
		}
		if m.keeper.State().Guests[m.guest].AwaitsSyncReport(m.to) && !m.reportStatus(ctx, true) {
			return errGuestGone
		}
		if service := m.keeper.State().Hosts[m.to].Service; service != replicated.InService {
			return fmt.Errorf("host %s is out of service", m.to)
		}
	}
}

func (m *mirror) dropTargets() {
	for _, t := range m.targets {
		t.drop()
	}
}

// end stops QEMU's mirror jobs. It first marks the replica as out of sync in the cluster state. Until that is
// committed, the guest must not complete a write that the replica lacks, because a failover would lose it. There is
// nothing to stop if the guest's QEMU has exited or the guest has run elsewhere.
func (m *mirror) end(ctx context.Context) {
	if !m.keeper.runs(m.guest, m.epoch) || !m.reportStatus(ctx, false) {
		return
	}
	m.dropTargets()
	for m.keeper.runs(m.guest, m.epoch) {
		err := m.monitor(ctx, func(ctx context.Context, r *qemu.Replicator) error { return r.End(ctx) })
		if err == nil || ctx.Err() != nil {
			return
		}
		m.keeper.Log.Warn("cannot stop the mirror of a guest's disks; retrying", "guest", m.guest, "error", err)
		clock.Pause(ctx, monitorTimeout)
	}
}
