package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"sync"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/cluster/loop"
	"bumpless/appliance/daemon/monitor/alarm"
	"bumpless/appliance/daemon/service"
	"bumpless/appliance/host/clock"
	"bumpless/appliance/host/pidfd"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
	"bumpless/ha/plan"
	"bumpless/ha/replicated"
	"bumpless/migrate/qemu"
)

// Hypervisor is the part of this host's hypervisor that replication uses.
type Hypervisor interface {
	Spec(guest string) (vm.Spec, bool)
	Instance(guest string, epoch uint64) vm.Instance
	DaemonSocket(guest string, epoch uint64) string
	ReplicaSocket(guest string, epoch uint64, node string) string
}

// KeeperDeps are the dependencies of a Keeper.
type KeeperDeps struct {
	Log        *slog.Logger
	Config     *config.Live
	Self       string // name of this host
	Hypervisor Hypervisor
	Receiver   *Receiver
	State      func() replicated.State
	Instances  func() []agent.Observed // returns the instances on this host
	Wait       loop.Wait
	Peer       func(host string) *rpc.Client
	// Propose proposes a Raft command in this host's name.
	Propose func(ctx context.Context, key string, c replicated.Command)
	Alarms  *alarm.Registry
}

// Keeper replicates the disks of this host's guests to other hosts.
type Keeper struct {
	KeeperDeps

	mu    sync.Mutex // held while a mirror is created, but never during I/O
	tasks service.Tasks
}

// NewKeeper returns a Keeper. It panics if a dependency is missing.
func NewKeeper(d KeeperDeps) *Keeper {
	k := &Keeper{KeeperDeps: service.Require(d)}
	d.Alarms.Contribute(k.contribute)
	return k
}

// Run starts a mirror for each instance that needs one, and raises the alarms about replicas, until ctx ends. A job
// should start before its guest writes, because the disks must otherwise be compared with the replica.
func (k *Keeper) Run(ctx context.Context) error {
	for pause := idlePoll; k.Wait(ctx, pause); {
		var alarms []api.Alarm
		pause = time.Second // until an instance has local disks
		for _, c := range k.Instances() {
			if spec, _ := k.Hypervisor.Spec(c.Guest); len(spec.LocalNodes()) == 0 && !k.hasJobs(c) {
				continue
			}
			pause = idlePoll
			if last := k.Receiver.slot(c.Guest).mirror.Load(); last != nil && last.gonePID.Load() == int64(c.PID) {
				continue
			}
			if k.mirror(c.Guest) == nil && (k.hasJobs(c) || k.needsReplica(c)) {
				k.start(c.Guest, c.Epoch, func(ctx context.Context, m *mirror) error { return m.adopt(ctx) })
			}
			if m := k.mirror(c.Guest); m != nil {
				alarms = slices.Concat(alarms, k.alarm(c), m.scrubAlarm())
			}
		}
		k.Alarms.Set("replicas", alarms...)
	}
	return k.tasks.Run(ctx)
}

// hasJobs reports whether the instance may have mirror jobs, which must be answered whatever the cluster state is.
func (k *Keeper) hasJobs(c agent.Observed) bool {
	return k.mirror(c.Guest) != nil || len(loadJournal(k.Hypervisor.Instance(c.Guest, c.Epoch).Dir).Nodes) > 0
}

// needsReplica reports whether the instance is settled and has disks to replicate, or a replica to give up.
func (k *Keeper) needsReplica(c agent.Observed) bool {
	s := k.State()
	return settled(s, k.Self, c) && (len(k.wantedNodes(s, c.Guest)) > 0 || s.Guests[c.Guest].Replica.InSync)
}

// settled reports whether the instance is the guest's current one, and is running.
func settled(s replicated.State, self string, c agent.Observed) bool {
	g := s.Guests[c.Guest]
	return c.Status == agent.Running && g.Owner == self &&
		g.Instance == c.Epoch
}

// wantedNodes returns the block nodes that must be mirrored.
func (k *Keeper) wantedNodes(s replicated.State, guest string) []string {
	spec, _ := k.Hypervisor.Spec(guest) // an unknown guest has no disks
	if _, moving := s.Moves[guest]; moving {
		return spec.LocalNodes()
	}
	if !s.Replicates(s.Guests[guest]) {
		return nil
	}
	return spec.LocalNodes()
}

// wanted returns the host that should have the guest's replica, or "", and the block nodes that must be mirrored.
// failed is the host of the last attempt that has failed, or "".
func (k *Keeper) wanted(guest, failed string) (host string, nodes []string) {
	s := k.State()
	if m, moving := s.Moves[guest]; moving {
		return m.To, k.wantedNodes(s, guest)
	}
	return place(s, k.Self, s.Guests[guest], failed), k.wantedNodes(s, guest)
}

// stillWanted reports whether a mirror of the nodes to host should go on.
func (k *Keeper) stillWanted(guest, host string, nodes []string) bool {
	s := k.State()
	if m, moving := s.Moves[guest]; moving {
		return host == m.To && slices.Equal(nodes, k.wantedNodes(s, guest))
	}
	return s.Hosts[host].Service == plan.InService && slices.Equal(nodes, k.wantedNodes(s, guest))
}

// mirror returns the guest's mirror, or nil if it has none or that has ended.
func (k *Keeper) mirror(guest string) *mirror {
	if m := k.Receiver.slot(guest).mirror.Load(); m != nil && !isClosed(m.done) {
		return m
	}
	return nil
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// start starts the mirror of an instance, unless the guest has one. The returned channel receives the result of begin,
// which is the mirror's first step.
func (k *Keeper) start(guest string, epoch uint64, begin func(context.Context, *mirror) error) <-chan error {
	k.mu.Lock()
	defer k.mu.Unlock()
	begun := make(chan error, 1)
	if k.mirror(guest) != nil {
		begun <- errors.New("the guest has a mirror on this host already")
		return begun
	}
	m := &mirror{
		keeper:     k,
		guest:      guest,
		epoch:      epoch,
		dir:        k.Hypervisor.Instance(guest, epoch).Dir,
		proxy:      newProxy(),
		done:       make(chan struct{}),
		resyncFrom: -1,
	}
	m.proxy.impatient = m.impatient
	k.Receiver.slot(guest).mirror.Store(m)
	k.tasks.Go(func(daemon context.Context) {
		ctx, end := context.WithCancelCause(daemon)
		defer end(nil)
		go func() { end(m.whileAlive(ctx)) }()
		err := begin(ctx, m)
		stopLending := func() {}
		if begun <- err; err == nil {
			stopLending = m.lend(end)
			m.run(ctx)
		} else if !errors.Is(err, fs.ErrNotExist) {
			k.Log.Error("cannot mirror a guest's disks", "guest", guest, "error", err)
			clock.Pause(ctx, minRetryDelay)
		}
		r := m.finish(context.Cause(ctx))
		if stopLending(); r != nil {
			m.reportStopped(daemon, r)
		}
	})
	return begun
}

// whileAlive returns errGuestGone as soon as the process of the instance has ended.
func (m *mirror) whileAlive(ctx context.Context) error {
	for ctx.Err() == nil {
		list := m.keeper.Instances()
		i := slices.IndexFunc(list, func(c agent.Observed) bool { return c.Guest == m.guest && c.Epoch == m.epoch })
		if i < 0 {
			return errGuestGone
		}
		if exits(list[i].PID, pingInterval) {
			m.gonePID.Store(int64(list[i].PID))
			return errGuestGone
		}
	}
	return nil
}

// exits reports whether a process has ended, or ends within the timeout.
func exits(pid int, timeout time.Duration) bool {
	p, err := pidfd.Open(pid)
	if err != nil {
		time.Sleep(timeout)
		return false
	} else if p == nil {
		return true
	}
	defer p.Close()
	return p.Exits(timeout)
}

// monitor runs commands on the QEMU of an instance.
func (k *Keeper) monitor(
	ctx context.Context, guest string, epoch uint64, do func(context.Context, *qemu.Replicator) error,
) error {
	ctx, cancel := context.WithTimeout(ctx, monitorTimeout)
	defer cancel()
	r, err := qemu.NewReplicator(ctx, k.Hypervisor.DaemonSocket(guest, epoch))
	if err != nil {
		return err
	}
	defer r.Close()
	return do(ctx, r)
}

// Progress returns the state of the guest's mirror. It is the zero value if the guest has none on this host.
func (k *Keeper) Progress(guest string) (p api.ReplicaProgress) {
	if m := k.mirror(guest); m != nil {
		p, _ = m.status()
	}
	return p
}

// contribute adds the progress of each mirror to this host's report.
func (k *Keeper) contribute(r *api.HostReport) {
	for _, c := range k.Instances() {
		if k.mirror(c.Guest) == nil {
			continue
		}
		if r.Replicas == nil {
			r.Replicas = map[string]api.ReplicaProgress{}
		}
		p := k.Progress(c.Guest)
		p.Error = replicated.ClipTo(api.MaxAlarmText, p.Error)
		r.Replicas[c.Guest] = p
	}
}

// alarm returns an alarm if the instance needs a disk replica and has none that is in sync. The alarm is shown only
// after a delay (see the alarm catalogue), so a short resynchronisation does not raise it.
func (k *Keeper) alarm(c agent.Observed) []api.Alarm {
	s, m := k.State(), k.mirror(c.Guest)
	g := s.Guests[c.Guest]
	if m == nil || !settled(s, k.Self, c) || !s.Replicates(g) || g.Replica.InSync && m.complete.Load() {
		return nil
	}
	raise := func(id api.AlarmKind, host, text string) []api.Alarm {
		return []api.Alarm{api.NewAlarm(id, api.Subject{Host: host, Guest: c.Guest}, "guest "+c.Guest+": "+text)}
	}
	host := place(s, k.Self, g, "")
	p, setbacks := m.status()
	switch {
	case p.NoRoom && g.ReplicaOptional:
		return nil // a replica is the default only where there is room
	case p.Activity != "" && setbacks < maxSetbacks:
		return raise(api.AlarmReplicaSyncing, host, fmt.Sprintf(
			"its replica on host %s is being resynchronised (%v); it cannot fail over until that is in sync", host, p))
	case host == "":
		return raise(api.AlarmNoReplica, "",
			"no other server can hold a replica of its disks, so it cannot fail over; return a server to service")
	}
	return raise(api.AlarmReplicaBehind, host, "the replica of its disks on host "+host+
		" is not in sync, so it cannot fail over: "+cmp.Or(p.Error, "the resynchronisation makes no progress"))
}

// place chooses the server for a guest's disk replica, or returns "". It prefers the current replica's server, and uses
// the server where replication has just failed only as a last resort. It uses the server of the guest's redundant
// partner only if there is no other, and if the site lets partners share a server.
func place(s replicated.State, self string, g replicated.Guest, failed string) string {
	var able, shared []string
	g.Owner = self // also for a move's destination, before the cluster state shows the outcome
	for _, name := range s.ReplicaHosts(g) {
		if s.PartnerOn(name, g) == "" {
			able = append(able, name)
		} else {
			shared = append(shared, name)
		}
	}
	if len(able) == 0 {
		able = shared
	}
	if i := slices.Index(able, failed); i >= 0 && len(able) > 1 {
		able = slices.Delete(able, i, i+1)
	}
	switch {
	case slices.Contains(able, g.Replica.Host):
		return g.Replica.Host
	case slices.Contains(able, g.Preferred):
		return g.Preferred
	case len(able) > 0:
		return able[0]
	}
	return ""
}
