package replication

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"bumpless/appliance/host/clock"
	"bumpless/appliance/vm"
	"bumpless/ha/replicated"
	"bumpless/migrate/nbd"
	"bumpless/migrate/qemu"
)

// This file has the steps by which a move reverses a mirror (migrate/DESIGN.md, "Local disks").

// Settle prepares the guest's mirror to the host to for the switchover of a move. It returns once that host has
// answered a request, and all writes that the guest has issued so far. Until ctx ends, the mirror sends QEMU no
// commands, and opens a closed link only for a write.
func (k *Keeper) Settle(ctx context.Context, guest, to string) error {
	m := k.mirror(guest)
	if err := m.completeOn(to); err != nil {
		return err
	}
	m.held.Add(1)
	context.AfterFunc(ctx, func() { m.held.Add(-1) })
	if _, err := m.proxy.send(ctx, nbd.Request{Command: cmdPing}); err != nil {
		return fmt.Errorf("check the replica on host %s: %w", to, err)
	}
	if err := m.proxy.settle(ctx); err != nil {
		return err
	}
	return m.completeOn(to)
}

// settle waits until the writes that have arrived so far are answered.
func (p *proxy) settle(ctx context.Context) error {
	p.mu.Lock()
	pending := p.pending
	p.pending = &sync.WaitGroup{}
	p.mu.Unlock()
	answered := make(chan struct{})
	go func() { pending.Wait(); close(answered) }()
	select {
	case <-answered:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Confirm returns an error unless the replica on the host to has every write that the guest has completed.
func (k *Keeper) Confirm(guest, to string) error { return k.mirror(guest).completeOn(to) }

// completeOn implements Keeper.Confirm. m may be nil.
func (m *mirror) completeOn(host string) error {
	if m == nil || !m.isComplete() || m.journal().Host != host {
		return fmt.Errorf("the replica on host %s is no longer in sync", host)
	}
	return nil
}

// Hurry gives up the guest's replica if a new write waits for longer than limit, until end is called.
func (k *Keeper) Hurry(guest string, limit time.Duration) (end func()) {
	m := k.mirror(guest)
	if m == nil {
		return func() {}
	}
	m.proxy.limit.Store(int64(min(limit, writeLimit)))
	return func() { m.proxy.limit.Store(int64(writeLimit)) }
}

// TakeOver gives the replica on this host to the destination instance of a move, which has not run yet, and starts that
// instance's mirror without a copy. The guest's writes wait until the cluster state shows that the guest has moved, and
// then go to the images on the move's source. If the instance ends instead, the images are the source's replica again.
func (k *Keeper) TakeOver(ctx context.Context, move replicated.Move) error {
	spec, known := k.Hypervisor.Spec(move.Guest)
	if !known {
		return vm.ErrUnknownGuest
	}
	slot := k.Receiver.slot(move.Guest)
	slot.taken.Store(move.Epoch)
	if err := k.Receiver.Release(ctx, move.Guest); err != nil {
		return err
	}
	inherited := slot.inherited.Swap(nil)
	if inherited == nil || inherited.Peer != move.From {
		return errors.New("the replica has changed since the source last wrote to it")
	}
	nodes := spec.LocalNodes()
	if !move.Replicate {
		return k.monitor(ctx, move.Guest, move.Epoch, func(ctx context.Context, r *qemu.Replicator) error {
			return r.Activate(ctx, nodes...)
		})
	}
	return <-k.start(move.Guest, move.Epoch, func(_ context.Context, m *mirror) error {
		if err := m.reverse(ctx, nodes, inherited); err != nil {
			return fmt.Errorf("mirror the disks back to host %s: %w", move.From, err)
		}
		return nil
	})
}

// jobPoll is the interval at which a new job is checked while the guest is stopped.
const jobPoll = 200 * time.Microsecond

// reverse is the first step of the mirror of an instance that has received a move. r is the receipt of its images.
func (m *mirror) reverse(ctx context.Context, nodes []string, r *receipt) error {
	if err := m.adopt(ctx); err != nil {
		return err
	}
	m.proxy.set(forwarding, func(error) {}) // attempt sets the mode again
	err := m.monitor(ctx, func(ctx context.Context, q *qemu.Replicator) error {
		if err := q.Activate(ctx, nodes...); err != nil {
			return err
		}
		if err := m.startJobs(ctx, q, nodes); err != nil {
			return err
		}
		for { // a job does not see the guest's writes until it has begun to run
			if jobs, err := q.Jobs(ctx, nodes); err != nil || jobs.Synced {
				return err
			}
			clock.Pause(ctx, jobPoll)
		}
	})
	if err == nil {
		err = m.inherit(r)
	}
	if err != nil {
		return err
	}
	if !m.journal().Compared {
		return errors.New("the replica does not have all of the guest's disks")
	}
	return m.setComplete(m.keeper.State().Index)
}
