package replication

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"bumpless/appliance/api"
	"bumpless/appliance/api/rpc"
	"bumpless/appliance/config"
	"bumpless/appliance/daemon/alarm"
	"bumpless/appliance/daemon/service"
	"bumpless/appliance/vm"
	"bumpless/ha/agent"
	"bumpless/ha/replicated"
)

// Hypervisor is the part of this host's hypervisor that replication uses.
type Hypervisor interface {
	Spec(guest string) (vm.Spec, bool)
	DaemonSocket(guest string, epoch uint64) string
	ReplicaSocket(guest string, epoch uint64, node string) string
}

// KeeperDeps are the dependencies of a Keeper.
type KeeperDeps struct {
	Log        *slog.Logger
	Config     *config.Live
	Self       string // name of this host
	Hypervisor Hypervisor
	State      func() replicated.State
	Instances  func() []agent.Observed // returns the instances on this host
	Peer       func(host string) *rpc.Client
	// Propose proposes a Raft command in this host's name.
	Propose func(ctx context.Context, key string, c replicated.Command)
	Alarms  *alarm.Registry
}

// Keeper replicates the disks of this host's guests to other hosts.
type Keeper struct {
	KeeperDeps

	mu      sync.Mutex
	mirrors map[string]*running // by guest

	tasks service.Tasks
}

// NewKeeper returns a Keeper. It panics if a dependency is missing.
func NewKeeper(d KeeperDeps) *Keeper { return &Keeper{KeeperDeps: service.Require(d)} }

// running tracks a guest's mirror. After the mirror has ended, next is the earliest time for a new attempt.
type running struct {
	epoch  uint64
	to     string
	cancel context.CancelFunc
	done   chan struct{}
	pause  time.Duration
	next   time.Time
	// copying is true while the mirror copies the disks or is in sync. losses counts the mirrors of this instance that
	// failed in that state since the replica was last in sync.
	copying atomic.Bool
	losses  atomic.Int32
	percent atomic.Int32 // of the disks that are copied
}

// The minimum and maximum delay before a lost replica is created again.
const (
	minRetryDelay = 5 * time.Second
	maxRetryDelay = time.Minute
)

// Run checks every second which guests need a replica and starts their mirrors, until ctx ends.
func (k *Keeper) Run(ctx context.Context) error {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return k.tasks.Run(ctx)
		case <-ticker.C:
		}
		var alarms []api.Alarm
		for _, c := range k.Instances() {
			if spec, _ := k.Hypervisor.Spec(c.Guest); len(spec.ReplicatedNodes()) > 0 {
				k.begin(c, spec.ReplicatedNodes())
				alarms = append(alarms, k.alarm(c)...)
			}
		}
		k.Alarms.Set("replicas", alarms...)
	}
}

// needsReplica reports whether the instance needs a replica. It must be the guest's current instance on this host,
// running or paused by a user, and not moving.
func needsReplica(s replicated.State, self string, c agent.Observed) bool {
	g := s.Guests[c.Guest]
	_, moving := s.Moves[c.Guest]
	settled := c.Status == agent.Running || c.Status == agent.Paused && g.Paused()
	return settled && g.Owner == self && g.Instance == c.Epoch && !moving
}

func (k *Keeper) begin(c agent.Observed, nodes []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	s := k.State() // read under the lock, so that it shows any move that Suspend was called for
	if !needsReplica(s, k.Self, c) {
		return
	}
	r := k.mirrors[c.Guest]
	if r != nil && r.epoch == c.Epoch && (r.lives() || time.Now().Before(r.next)) {
		return
	}
	if r != nil && r.lives() { // the mirror belongs to an earlier instance
		r.cancel()
		return
	}
	failed := ""
	if r != nil && r.epoch == c.Epoch && !r.next.IsZero() {
		failed = r.to
	}
	to := place(s, k.Self, s.Guests[c.Guest], failed)
	if to == "" {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	next := &running{epoch: c.Epoch, to: to, cancel: cancel, done: make(chan struct{}), pause: minRetryDelay}
	if r != nil && r.epoch == c.Epoch {
		next.pause = min(2*r.pause, maxRetryDelay)
		next.losses.Store(r.losses.Load())
	}
	if k.mirrors == nil {
		k.mirrors = map[string]*running{}
	}
	k.mirrors[c.Guest] = next
	m := &mirror{keeper: k, guest: c.Guest, epoch: c.Epoch, nodes: nodes, to: to, lost: make(chan error, 1)}
	m.progress = func(part float64) {
		next.percent.Store(int32(100 * part))
		next.copying.Store(true)
	}
	k.tasks.Go(func(daemon context.Context) {
		defer context.AfterFunc(daemon, cancel)()
		k.keep(ctx, daemon, m, next)
	})
}

func (r *running) lives() bool {
	select {
	case <-r.done:
		return false
	default:
		return true
	}
}

func (k *Keeper) keep(ctx, daemon context.Context, m *mirror, r *running) {
	defer close(r.done)
	began := time.Now()
	err := m.run(ctx, daemon)
	wasCopying := r.copying.Swap(false)
	r.next = time.Now().Add(r.pause)
	if time.Since(began) > maxRetryDelay {
		r.pause = minRetryDelay / 2
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, errGuestGone) || err == nil || !k.runs(m.guest, m.epoch) {
		r.next = time.Time{} // the mirror was cancelled or the guest has ended, which is not a fault
		return
	}
	if wasCopying {
		r.losses.Add(1)
	}
	k.Log.Warn("the replica of a guest's disks was lost; a new one will be created", "guest", m.guest, "on", m.to,
		"error", err, "next_in", r.pause)
}

// alarm returns an alarm if the instance needs a disk replica and has none that is in sync. The alarm is shown only
// after a delay (see the alarm catalogue), so the usual resynchronisation after a move or a restart of the daemon does
// not raise it.
func (k *Keeper) alarm(c agent.Observed) []api.Alarm {
	k.mu.Lock()
	defer k.mu.Unlock()
	s, r := k.State(), k.mirrors[c.Guest]
	g := s.Guests[c.Guest]
	raise := func(id api.AlarmID, host, text string) []api.Alarm {
		return []api.Alarm{api.NewAlarm(id, api.Subject{Host: host, Guest: c.Guest}, "guest "+c.Guest+": "+text)}
	}
	copying := r != nil && r.epoch == c.Epoch && r.copying.Load()
	switch {
	case !needsReplica(s, k.Self, c):
		return nil
	case copying && g.Replica.InSync:
		r.losses.Store(0)
		return nil
	case !copying && place(s, k.Self, g, "") == "":
		return raise(api.AlarmNoReplica, "",
			"no other server can hold a replica of its disks, so it cannot fail over; return a server to service")
	case r == nil:
		return nil // the mirror is about to start
	case copying && r.losses.Load() < 2:
		return raise(api.AlarmReplicaSyncing, r.to, fmt.Sprintf(
			"%d %% of its disks are copied to host %s; it cannot fail over until the replica is in sync",
			r.percent.Load(), r.to))
	}
	return raise(api.AlarmReplicaBehind, r.to, "the replica of its disks on host "+r.to+
		" is not in sync, so it cannot fail over; see the log of host "+k.Self+" for the cause")
}

// place chooses the server for a guest's disk replica, or returns "". It prefers the current replica's server, and uses
// the server where replication has just failed only as a last resort. It uses the server of the guest's redundant
// partner only if there is no other, and if the site lets partners share a server.
func place(s replicated.State, self string, g replicated.Guest, failed string) string {
	var able, shared []string
	for name, h := range s.Hosts {
		if name == self || h.Role != replicated.Server || h.Service != replicated.InService ||
			h.Hypervisor != g.Hypervisor {
			continue
		}
		if s.PartnerOn(name, g) == "" {
			able = append(able, name)
		} else if !s.Config.KeepApart {
			shared = append(shared, name)
		}
	}
	if len(able) == 0 {
		able = shared
	}
	slices.Sort(able)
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

// Suspend ends the guest's mirror before a move, which copies the disks itself.
func (k *Keeper) Suspend(ctx context.Context, guest string) error {
	k.mu.Lock()
	r := k.mirrors[guest]
	k.mu.Unlock()
	if r == nil {
		return nil
	}
	r.cancel()
	select {
	case <-r.done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("stop the replication of guest %s's disks: %w", guest, ctx.Err())
	}
}

// runs reports whether the guest's instance with the given epoch has a process on this host.
func (k *Keeper) runs(guest string, epoch uint64) bool {
	return slices.ContainsFunc(k.Instances(), func(c agent.Observed) bool {
		return c.Guest == guest && c.Epoch == epoch
	})
}
