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

// mirror of the disks of one copy of a guest, to one other host.
type mirror struct {
	keeper  *Keeper
	guest   string
	epoch   uint64 // of the copy
	nodes   []string
	to      string
	targets []*target
	lost    chan error // the other host is
	claimed claim
}

const (
	// monitorWait bounds one command: others wait for the monitor.
	monitorWait = 900 * time.Millisecond
	copyPoll    = time.Second
	bindPoll    = 20 * time.Millisecond
)

var errPlace = errors.New("the guest runs here no more, or is being moved")

// run keeps the copy until it is lost, or ctx ends. Then the guest runs without one. When the
// context daemon ends, all is left as it is, for the next daemon.
func (m *mirror) run(ctx, daemon context.Context) error {
	g := m.keeper.State().Guests[m.guest]
	m.claimed = claim{g.Epoch, g.Replica.Index} // a former daemon's
	goesOn := g.Replica.InSync && g.Replica.Host == m.to
	if err := m.listen(ctx, goesOn); err != nil {
		return err
	}
	defer m.close()
	err := error(nil)
	if !goesOn {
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
	ctx, cancel := context.WithTimeout(ctx, monitorWait)
	defer cancel()
	r, err := qemu.NewReplicator(ctx, m.keeper.Hypervisor.DaemonSocket(m.guest, m.epoch))
	if err != nil {
		return err
	}
	defer r.Close()
	return do(ctx, r)
}

// listen for QEMU's mirrors; goesOn: they are in sync since a former daemon.
func (m *mirror) listen(ctx context.Context, goesOn bool) error {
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
		t := &target{listener: l, size: uint64(size), stage: api.DiskBegin, broken: m.broken,
			open: func(ctx context.Context, stage string) (rpc.ByteStream, error) { return m.open(ctx, i, stage) }}
		if t.bound.Store(goesOn); goesOn {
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

// broken is told again and again.
func (m *mirror) broken(err error) {
	select {
	case m.lost <- err:
	default:
	}
}

// open the other host's copy of a disk, at the pace that its LAN has left.
func (m *mirror) open(ctx context.Context, disk int, stage string) (rpc.ByteStream, error) {
	host, known := m.keeper.Config.Current().Host(m.to)
	if !known {
		return rpc.ByteStream{}, fmt.Errorf("host %s is not in this host's site file", m.to)
	}
	s, err := rpc.OpenOverLAN(ctx, m.keeper.Peer(m.to), api.PeerOpenReplica, api.DiskRequest{Guest: m.guest, Disk: disk, Stage: stage}, len(host.Addresses()))
	if err != nil {
		return s, err
	}
	if err := s.Socket.EndAfter(bound.answer); err != nil {
		_ = s.Close()
		return s, err
	}
	s.ReadWriteCloser = &pacedStream{s.ReadWriteCloser, rpc.Pace(s.Socket, host, m.keeper.Config.Current().Links)}
	return s, nil
}

// pacedStream ends its pacer.
type pacedStream struct {
	io.ReadWriteCloser
	pacer *bandwidth.Pacer
}

func (p *pacedStream) Close() error {
	p.pacer.Close()
	return p.ReadWriteCloser.Close()
}

// begin a new copy, and return when it is in sync.
func (m *mirror) begin(ctx context.Context) error {
	if !m.say(ctx, false) {
		return errPlace
	}
	m.dropTargets()
	if err := m.monitor(ctx, func(ctx context.Context, r *qemu.Replicator) error { return r.End(ctx) }); err != nil { // of a former daemon
		return err
	}
	for _, t := range m.targets {
		t.dropping.Store(false)
		if err := t.prepare(); err != nil {
			return err
		}
	}
	m.keeper.Log.Info("copy a guest's disks", "guest", m.guest, "to", m.to)
	began := time.Now()
	for _, node := range m.nodes {
		if err := m.monitor(ctx, func(ctx context.Context, r *qemu.Replicator) error { return r.Begin(ctx, node, m.socket(node)) }); err != nil {
			return err
		}
	}
	if err := m.copied(ctx); err != nil {
		return err
	}
	if _, err := api.PeerCommitReplica.Call(ctx, m.keeper.Peer(m.to), api.GuestNameRequest{Guest: m.guest}); err != nil {
		return err
	}
	for _, t := range m.targets {
		t.enter(api.DiskComplete)
	}
	if !m.say(ctx, true) {
		return errPlace
	}
	m.keeper.Log.Info("the copy of a guest's disks is in sync", "guest", m.guest, "on", m.to, "took", time.Since(began).Round(time.Millisecond))
	return nil
}

// copied waits for all of the disks, and then for the guest's writes to be bound to the copy.
func (m *mirror) copied(ctx context.Context) error {
	err := m.poll(ctx, copyPoll, func(ctx context.Context, r *qemu.Replicator) (bool, error) {
		all, part, err := r.Copied(ctx, m.nodes)
		m.keeper.progress(m, part)
		return all, err
	})
	if err != nil {
		return err
	}
	for _, t := range m.targets {
		t.bound.Store(true)
	}
	if err := m.monitor(ctx, func(ctx context.Context, r *qemu.Replicator) error { return r.Bind(ctx, m.nodes) }); err != nil {
		return err
	}
	return m.poll(ctx, bindPoll, func(ctx context.Context, r *qemu.Replicator) (bool, error) { return r.Bound(ctx, m.nodes) })
}

// poll QEMU until it is so, or the other host is lost.
func (m *mirror) poll(ctx context.Context, pause time.Duration, so func(context.Context, *qemu.Replicator) (bool, error)) error {
	for {
		done := false
		err := m.monitor(ctx, func(ctx context.Context, r *qemu.Replicator) (err error) {
			done, err = so(ctx, r)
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

// watch a copy that is in sync.
func (m *mirror) watch(ctx context.Context) error {
	m.keeper.progress(m, 1)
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
			return errPlace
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

// end the mirrors. First the log is told: until it has taken that, no write is answered which the
// copy lacks. A guest that ran on another host since, or whose QEMU is gone, needs no end.
func (m *mirror) end(ctx context.Context) {
	if !m.keeper.runs(m.guest, m.epoch) || !m.say(ctx, false) {
		return
	}
	m.dropTargets()
	for m.keeper.runs(m.guest, m.epoch) {
		err := m.monitor(ctx, func(ctx context.Context, r *qemu.Replicator) error { return r.End(ctx) })
		if err == nil || ctx.Err() != nil {
			return
		}
		m.keeper.Log.Warn("end the mirror of a guest's disks", "guest", m.guest, "error", err)
		clock.Pause(ctx, monitorWait)
	}
}
